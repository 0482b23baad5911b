"""The workload of the network tests: an HTTP and UDP server, and a client that a test controls through a Unix socket."""
import json, os, signal, socket, subprocess, sys, threading, time

TIMEOUT = 10
ADDRESS = os.environ.get("RING_INSTANCE_ADDRESS", "")
ready, checked, stopping = threading.Event(), threading.Event(), threading.Event()
results, errors, clients = [], [], []


def spawn(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def accept(listener, handle):
    def run(connection, peer):
        with connection, connection.makefile("rb") as reader:
            handle(connection, reader, peer)
    while True:
        spawn(run, *listener.accept())


def serve_tcp(connection, reader, peer):
    line = reader.readline()
    if line == b"ECHO\n":
        while data := reader.read1(65536):
            connection.sendall(data)
        return
    if line.startswith(b"LATE "):
        reader.read()
        time.sleep(int(line[5:]))
        return connection.sendall(b"late")
    while reader.readline().strip():
        pass
    status = 200 if ready.is_set() else 503
    body = json.dumps({"name": os.environ["NAME"], "version": os.environ.get("VERSION"), "address": ADDRESS, "peer": peer[0]})
    connection.sendall(f"HTTP/1.0 {status} Status\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    if status == 200:
        checked.set()


def serve_udp(address, reply):
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(address)
    def run():
        while True:
            data, peer = server.recvfrom(65536)
            server.sendto(reply(data), peer)
    return spawn(run)


def answer_dns(query):
    """The mock resolver knows only www.example.test."""
    question = query[12:query.index(0, 12) + 5]
    known = question[:-4].lower() == b"\3www\7example\4test\0"
    found = known and question[-4:-2] == b"\0\1"
    record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(sys.argv[2]) if found else b""
    return query[:2] + bytes([0x81, 0x80 if known else 0x83, 0, 1, 0, found, 0, 0, 0, 0]) + question + record


def resolve(name):
    try:
        return sorted({found[4][0] for found in socket.getaddrinfo(name, None)})
    except socket.gaierror as error:
        if error.errno in (socket.EAI_NONAME, socket.EAI_NODATA):
            return []
        raise


def host_name() -> str:
    return socket.gethostname()


def reverse(address: str) -> str:
    return socket.gethostbyaddr(address)[0]


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True, timeout=TIMEOUT).strip()


def late_answer(host: str, seconds: int) -> str:
    """Closes the sending side, and reads an answer that the server delays."""
    with socket.create_connection((host, 8080), TIMEOUT) as connection:
        connection.sendall(f"LATE {seconds}\n".encode())
        connection.shutdown(socket.SHUT_WR)
        return connection.recv(16).decode()


def join_peers(name: str, count: str) -> None:
    """Becomes ready when a name has this number of addresses."""
    while len(resolve(name)) < int(count):
        time.sleep(0.2)
    ready.set()


def get(host, port=8080, timeout=TIMEOUT):
    # Only the first address counts. A second attempt would hide a wrong DNS answer.
    address = socket.getaddrinfo(host, port)[0][4]
    with socket.create_connection(address, timeout) as connection, connection.makefile("rb") as reader:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return json.loads(reader.read().partition(b"\r\n\r\n")[2])


def udp(host, size, port=8080, timeout=2, source_port=0):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.bind(("", source_port))
        client.settimeout(timeout)
        client.connect((host, port))
        data = os.urandom(size)
        client.send(data)
        return client.recv(65536) == data


def reachable(address, port=8080):
    """Returns the protocols that get a reply."""
    protocols = []
    def attempt(protocol, request):
        try:
            request()
            protocols.append(protocol)
        except OSError:
            pass
    thread = spawn(attempt, "tcp", lambda: get(address, port, 1))
    attempt("udp", lambda: udp(address, 10, port, 1))
    thread.join()
    return sorted(protocols)


def echo_blocks(host):
    with socket.create_connection((host, 8080), TIMEOUT) as connection, connection.makefile("rb") as reader:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(b"ECHO\n")
        while True:
            data = os.urandom(32768)
            connection.sendall(data)
            assert reader.read(len(data)) == data, "the echo differs"
            yield "blocks"


def echo(host, blocks):
    return len(list(zip(range(blocks), echo_blocks(host))))


def repeat(step, interval, delay=0):
    due = time.monotonic() + delay
    while not stopping.wait(max(0, due - time.monotonic())):
        due += interval
        try:
            results.append(step())
        except Exception as error:
            errors.append(f"{time.strftime('%T')} {error!r}")


def start_requests(host, rate):
    clients.extend(spawn(repeat, lambda: get(host)["version"], 20 / rate, index / rate) for index in range(20))


def start_transfer(host):
    clients.append(spawn(repeat, echo_blocks(host).__next__, 0.05))


def progress():
    return {"counts": {key: results.count(key) for key in set(results)}, "failed": len(errors), "errors": errors[:10]}


def finish():
    stopping.set()
    while clients:
        clients.pop().join()
    report = progress()
    for state in (stopping, results, errors):
        state.clear()
    return report


def become_ready():
    """Returns after the first successful health check."""
    ready.set()
    return checked.wait(TIMEOUT)


def serve_test(connection, reader, _):
    function, *arguments = json.loads(reader.readline())
    try:
        reply = {"value": globals()[function](*arguments)}
    except Exception as error:
        with open("/etc/resolv.conf") as file:
            reply = {"error": f"{error!r}; address {ADDRESS!r}; resolv.conf {file.read()!r}"}
    connection.sendall(json.dumps(reply).encode())


def main():
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    if sys.argv[1] == "resolver":
        thread = serve_udp((sys.argv[2], 53), answer_dns)
        print("listening", flush=True)
        return thread.join()
    if "UNREADY" not in os.environ:
        ready.set()
    if "PEERS" in os.environ:
        spawn(join_peers, *os.environ["PEERS"].split())
    address = (os.environ.get("LISTEN", ADDRESS), int(os.environ.get("PORT", 8080)))
    serve_udp(address, lambda data: data)
    spawn(accept, socket.create_server(address, backlog=1024), serve_tcp)
    # The newest instance of a deployment takes over the socket.
    temporary = sys.argv[1] + os.urandom(4).hex()
    control = socket.create_server(temporary, family=socket.AF_UNIX)
    os.rename(temporary, sys.argv[1])
    accept(control, serve_test)


main()
