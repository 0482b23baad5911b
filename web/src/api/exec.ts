import { shortId } from "../format";
import { describe } from "./client";
import type { Api } from "./types";

const INPUT = 0;
const CONTROL = 3;
const MAX_MESSAGE = 16 * 1024;

export interface Target {
  id: string;
  instance: string;
  command: string[];
}
interface Listener {
  onOutput(data: Uint8Array, done: () => void): void;
  onStart(text: string): void;
  onEnd(text: string): void;
}

/** A client of the protocol in docs/reference/exec.md, with flow control in both directions. */
export function exec(target: Target, initialSize: Api["TerminalSize"], listener: Listener) {
  let size = initialSize;
  const query = new URLSearchParams(`stdin=true&tty=true&window=16&rows=${size.rows}&columns=${size.columns}`);
  for (const word of target.command) query.append("command", word);
  if (target.instance) query.set("container", target.instance);
  const socket = new WebSocket(`${location.origin.replace("http", "ws")}/deployments/${target.id}/exec?${query}`, "ring.exec.v1");
  socket.binaryType = "arraybuffer";
  const queue: Uint8Array[] = [];
  let credit = 0;
  let result = "The command did not start. Check that the instance runs and has this program. `ring exec` shows the reason.";
  const send = (channel: number, data: Uint8Array) =>
    socket.readyState === WebSocket.OPEN && socket.send(Uint8Array.from([channel, ...data]));
  const control = (message: Api["Control"]) => send(CONTROL, new TextEncoder().encode(JSON.stringify(message)));
  const flush = () => {
    for (const data of queue.splice(0, credit)) {
      credit--;
      send(INPUT, data);
    }
  };
  socket.onmessage = (event) => {
    const frame = new Uint8Array(event.data);
    if (frame[0] !== CONTROL) return listener.onOutput(frame.subarray(1), () => control({ taken: 1 }));
    const message: Api["Control"] = JSON.parse(new TextDecoder().decode(frame.subarray(1)));
    if ("started" in message) {
      credit = message.started.input_window;
      result = "The connection was lost.";
      control({ resize: size });
      listener.onStart(`Connected to ${shortId(message.started.instance)} on ${message.started.node}`);
    } else if ("taken" in message) credit += message.taken;
    else if ("exit_code" in message) result = `The command ended with exit code ${message.exit_code}.`;
    else if ("error" in message) result = describe(message.error);
    flush();
  };
  socket.onclose = () => listener.onEnd(result);
  return {
    write(data: Uint8Array) {
      for (let at = 0; at < data.length; at += MAX_MESSAGE) queue.push(data.subarray(at, at + MAX_MESSAGE));
      flush();
    },
    resize(resize: Api["TerminalSize"]) {
      size = resize;
      control({ resize });
    },
    close() {
      socket.onclose = null;
      socket.onmessage = null;
      socket.close();
    },
  };
}
