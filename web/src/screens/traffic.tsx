import type { ComponentChildren } from "preact";
import { request } from "../api/client";
import { useResource } from "../api/resource";
import type { Api, Row } from "../api/types";
import { bytes, duration, number, percent } from "../format";
import { statusHealth } from "../state/health";
import { fullName, linkTo, live } from "../state/live";
import { useParameter } from "../state/route";
import { can } from "../state/session";
import { useStore } from "../state/store";
import { Action } from "../ui/action";
import { Search, Select } from "../ui/filters";
import { Card, Empty, Loaded, Needs, Notice, Page, Tabs } from "../ui/layout";
import { Table } from "../ui/table";
import { Message, Status, Tags, Time } from "../ui/values";
import { nameCell, readyCell, statusCell } from "./deployments";

const condition = (problem: string | null | undefined, label: string) =>
  problem ? (
    <>
      <Status tone="warn" label="Problem" />
      <Message text={problem} />
    </>
  ) : (
    <Status tone="good" label={label} />
  );

const milliseconds = (ms: number) => (ms < 10 ? `${number(ms)} ms` : duration(ms));

function rateColumns(traffic?: Api["Traffic"]) {
  const key = ({ namespace, deployment, host, path, listen }: Api["RouteTraffic"] | Api["ListedRoute"]) =>
    `${namespace}/${deployment} ${listen ?? `${host}${(path ?? "").replace(/\/$/, "")}`}`;
  const rates = new Map(traffic?.routes.map((rate) => [key(rate), rate]));
  const cell = (show: (rate: Api["RouteTraffic"]) => ComponentChildren) => (route: Api["ListedRoute"]) => {
    const rate = rates.get(key(route));
    return (rate && show(rate)) || "–";
  };
  return {
    Requests: cell(({ requests_per_second: rate }) => `${rate > 0 && rate < 0.1 ? "< 0.1" : number(rate)}/s`),
    Errors: cell(({ requests_per_second: all, errors_per_second: failed }) =>
      failed ? <Status tone="warn" label={percent(failed / all)} /> : all > 0 && "0%",
    ),
    Latency: cell(
      ({ p50_ms, p99_ms }) =>
        typeof p50_ms === "number" && (
          <>
            median {milliseconds(p50_ms)}
            <Message text={`99% within ${milliseconds(p99_ms ?? p50_ms)}`} />
          </>
        ),
    ),
  };
}

function Routes() {
  const traffic = useResource<Api["Traffic"]>("/ingress/traffic", { everyMs: 5000 });
  const silent = traffic.data?.silent_nodes ?? [];
  const routes = useResource<Api["ListedRoute"][]>("/routes", { watch: useStore(live), pauseMs: 5000 });
  return (
    <Card title="Routes" tools={<Search label="Search routes" />}>
      {traffic.error && <Notice tone="warn" title="The rates are not available" text={traffic.error} />}
      {silent.length > 0 && <Notice tone="warn" title={`The rates lack the requests of ${silent.join(", ")}`} />}
      <Loaded from={routes}>
        {(rows) => (
          <Table
            rows={rows}
            id={(row) => row.route + row.deployment_id}
            text={(row) => `${row.route} ${row.namespace}/${row.deployment}`}
            empty={
              <Empty icon="traffic" title="No routes yet" command="routes: [{host: shop.example.com, port: 8080}]">
                Add a route to a worker to publish it with HTTPS.
              </Empty>
            }
            columns={{
              Route: ({ route }) => <strong>{route}</strong>,
              Status: (row) =>
                condition(
                  row.problem ?? (row.ready || row.redirect ? null : "No instance is ready."),
                  row.redirect ? "Redirect" : `${row.ready} ready`,
                ),
              Deployment: ({ namespace, deployment }) => (
                <a href={linkTo({ namespace, name: deployment })}>
                  {namespace}/{deployment}
                </a>
              ),
              ...rateColumns(traffic.error ? undefined : traffic.data),
              Target: (row) => row.redirect ?? (row.port ? `${row.protocol}, port ${row.port}` : "–"),
              TLS: ({ tls }) => tls ?? "–",
            }}
          />
        )}
      </Loaded>
      {!!traffic.data?.seconds && !!routes.data?.length && (
        <p class="card-foot">
          Rates of the last {traffic.data.seconds} seconds. Errors are responses with a status of 500 or more, and failed
          connections.
        </p>
      )}
    </Card>
  );
}

function IngressNodes() {
  const ingress = useResource<Api["Ingress"]>("/ingress", { everyMs: 10_000 });
  return (
    <Card title="Ingress nodes">
      <Loaded from={ingress}>
        {({ nodes }) => (
          <Table
            rows={nodes}
            id={({ id }) => id}
            empty={
              <Empty icon="nodes" title="No ingress nodes" command="ring ingress enable NODE">
                Routes need a node that accepts their requests.
              </Empty>
            }
            columns={{
              Node: ({ name }) => (
                <a class="name" href={`#/nodes/${name}`}>
                  {name}
                </a>
              ),
              Status: (node) =>
                condition(node.problems.join("; ") || (node.answered ? null : "The node does not answer."), "Serving"),
              Listening: ({ listening }) => <Tags values={listening} />,
              Connections: ({ connections }) => number(connections),
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Certificates() {
  const certificates = useResource<Api["Certificate"][]>("/certificates", { everyMs: 30_000 });
  return (
    <Card title="Certificates" tools={<Search label="Search certificates" />}>
      <Loaded from={certificates}>
        {(rows) => (
          <Table
            rows={rows}
            id={({ host }) => host}
            text={(row) => `${row.host} ${row.status}`}
            empty={
              <Empty icon="access" title="No certificates yet">
                ring orders and renews a certificate for each route with TLS.
              </Empty>
            }
            columns={{
              Host: ({ host }) => <strong>{host}</strong>,
              Status: (row) => (
                <>
                  <Status {...statusHealth(row.status)} />
                  <Message text={row.error} />
                  <Message text={row.next_step} />
                </>
              ),
              Source: ({ source }) => (source === "acme" ? "ACME" : "Secret"),
              Issuer: ({ issuer }) => issuer ?? "–",
              Expires: ({ not_after }) => <Time value={not_after} />,
              Actions: ({ host, source }) =>
                source === "acme" && (
                  <Action
                    label="Renew"
                    subject={host}
                    needs="deployments:write"
                    effect="ring orders a new certificate now. The issuer can limit the number of orders."
                    done="Renewal requested"
                    run={() => request("POST", `/certificates/${encodeURIComponent(host)}/renew`)}
                  />
                ),
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Addresses({ row }: { row: Row }) {
  const { data, error } = useResource<Api["Deployment"]>(`/deployments/${row.id}`, { watch: row.updated_at, pauseMs: 5000 });
  if (!data) return <small aria-busy={!error}>{error ?? "Loading…"}</small>;
  const ports = data.ports?.map((port) => `host port ${port.published} → ${port.target}`) ?? [];
  const values = [...(data.virtual_ip ? [`${row.name}.${row.namespace}.ring.internal`, data.virtual_ip] : []), ...ports];
  return values.length ? <Tags values={values} /> : <small>Not in the cluster network</small>;
}

function Services() {
  const workers = useStore(live).applications.filter((row) => row.kind !== "job" && row.status !== "deleted");
  return (
    <Card title="Services" tools={<Search label="Search services" />}>
      <Table
        rows={workers}
        id={({ id }) => id}
        text={fullName}
        size={10}
        empty={
          <Empty icon="traffic" title="No services yet">
            Each worker in the cluster network gets a name and a virtual IP.
          </Empty>
        }
        columns={{ Worker: nameCell, Status: statusCell, Ready: readyCell, Addresses: (row) => <Addresses row={row} /> }}
      />
    </Card>
  );
}

function Tunnels() {
  const { nodes } = useStore(live);
  const name = useParameter("node");
  const node = nodes.find((candidate) => candidate.name === name) ?? nodes[0];
  const tunnels = useResource<Api["Tunnels"]>(!!node && `/nodes/${node.id}/tunnels`, { everyMs: 10_000 });
  const empty = (
    <Empty icon="traffic" title="No tunnels" command="ring network status">
      The cluster network connects two or more nodes with encrypted tunnels.
    </Empty>
  );
  if (!node) return <Card>{empty}</Card>;
  return (
    <Card
      title={`Tunnels from ${node.name}`}
      tools={<Select name="node" label="Node" all={nodes[0]?.name ?? ""} options={nodes.slice(1).map((other) => other.name)} />}
    >
      <Loaded from={tunnels}>
        {({ peers, problem }) => (
          <>
            {problem && <Notice tone="warn" title="The node reports a problem" text={problem} />}
            <Table
              rows={peers}
              id={(peer) => peer.node}
              empty={empty}
              columns={{
                Peer: (peer) => <strong>{peer.name}</strong>,
                Status: (peer) => condition(peer.problem, "Connected"),
                Endpoint: (peer) => <code>{peer.endpoint ?? "–"}</code>,
                "Last handshake": (peer) => <Time value={peer.last_handshake} absent="Never" />,
                "Round trip": (peer) => peer.round_trip ?? "–",
                Received: (peer) => bytes(peer.received),
                Sent: (peer) => bytes(peer.sent),
              }}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Traffic({ tab }: { tab: string }) {
  return (
    <Page title="Traffic" about="Connections into the cluster and between its nodes.">
      <Tabs
        current={`#/traffic/${tab}`}
        links={{
          Routes: "#/traffic/",
          Certificates: "#/traffic/certificates",
          Services: "#/traffic/services",
          Tunnels: "#/traffic/tunnels",
        }}
      />
      {!tab && (
        <>
          <Routes />
          {can("cluster:read") && <IngressNodes />}
        </>
      )}
      {tab === "certificates" && <Certificates />}
      {tab === "services" && <Services />}
      {tab === "tunnels" && (
        <Needs permission="nodes:read">
          <Tunnels />
        </Needs>
      )}
    </Page>
  );
}
