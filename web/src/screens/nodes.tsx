import { request } from "../api/client";
import { useResource } from "../api/resource";
import type { Api, Disk, Node, Row } from "../api/types";
import { bytes, capital, count, number, search } from "../format";
import { nodeHealth, rowHealth, statusHealth } from "../state/health";
import { fullName, linkTo, live } from "../state/live";
import { useParameter } from "../state/route";
import { can } from "../state/session";
import { useStore } from "../state/store";
import { Action } from "../ui/action";
import { Search } from "../ui/filters";
import { Icon } from "../ui/icon";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { NoMatch, Paged, Table } from "../ui/table";
import { Bar, Status } from "../ui/values";
import { Meter, type Use, useUse } from "./usage";

const MAX_CHIPS = 8;

export const rowsOn = (node: Node, rows: Row[]) => rows.filter((row) => Object.hasOwn(row.nodes ?? {}, node.name));
export const NoNodes = () => (
  <Empty icon="nodes" title="No nodes yet" command="ring cluster token create">
    Create a join token to add a host that runs instances.
  </Empty>
);

export function NodeActions({ node }: { node: Node }) {
  const common = { subject: node.name, needs: "nodes:write" } as const;
  const patch = (body: Api["NodePatch"]) => request("PATCH", `/nodes/${node.id}`, body);
  return (
    <>
      {node.schedulable ? (
        <Action
          {...common}
          label="Cordon"
          effect="The node gets no new instances. Its instances keep running."
          done="Node cordoned"
          run={() => patch({ schedulable: false })}
        />
      ) : (
        <Action
          {...common}
          label="Uncordon"
          effect="The node accepts new instances again. This cancels a drain."
          done="Node uncordoned"
          run={() => patch({ schedulable: true })}
        />
      )}
      <Action
        {...common}
        label="Drain"
        danger
        effect="Workers move to other nodes, and jobs can finish. At the deadline, ring stops the remaining instances. Instances with data on this node cannot move: they stop at the deadline and wait for the node."
        done="Drain started"
        run={(form) => patch({ drain: { deadline: String(form.get("deadline")) } })}
      >
        <label>
          Deadline, such as 30m or 2h
          <input name="deadline" defaultValue="1h" required />
        </label>
      </Action>
    </>
  );
}

export function DiskSpace({ disk, label = "Disk" }: { disk: Disk; label?: string }) {
  return (
    <div class="meter">
      <span class="muted">{label}</span>
      {`${bytes(disk.free_bytes)} free of ${bytes(disk.total_bytes)}`}
      <Bar value={disk.total_bytes - disk.free_bytes} total={disk.total_bytes} />
    </div>
  );
}

function Host({ node, use, rows, disks }: { node: Node; use?: Use; rows: Row[]; disks: Disk[] }) {
  const [fullest] = disks.toSorted((a, b) => Number(b.pressure) - Number(a.pressure) || a.free_bytes - b.free_bytes);
  return (
    <section class="card host" aria-label={node.name}>
      <header>
        <h2>
          <a class="name" href={`#/nodes/${node.name}`}>
            {node.name}
          </a>
        </h2>
        <Status {...nodeHealth(node)} />
      </header>
      <div class="stack">
        <Meter node={node} use={use} kind="cpu" />
        <Meter node={node} use={use} kind="memory" />
        {fullest && <DiskSpace disk={fullest} />}
        {node.problems.map(({ summary }) => (
          <strong key={summary}>The node {summary}.</strong>
        ))}
        <small>
          {count(node.instances ?? 0, "instance")} · ring {node.agent_version}
        </small>
        <div class="tags">
          {rows.slice(0, MAX_CHIPS).map((row) => (
            <a
              key={row.id}
              class={`chip ${rowHealth(row).tone}`}
              href={linkTo(row)}
              title={`${fullName(row)}: ${rowHealth(row).label}`}
            >
              <Icon name={rowHealth(row).tone} />
              {fullName(row)} ×{row.nodes?.[node.name]}
            </a>
          ))}
          {rows.length > MAX_CHIPS && (
            <a class="chip" href={`#/nodes/${node.name}`}>
              {number(rows.length - MAX_CHIPS)} more
            </a>
          )}
        </div>
      </div>
      <div class="card-foot">
        <a href={`#/nodes/${node.name}`}>Usage charts</a>
        <NodeActions node={node} />
      </div>
    </section>
  );
}

function Hosts({ nodes }: { nodes: Node[] }) {
  const { rows } = useStore(live);
  const disks = useResource<Disk[]>("/nodes/disks", { everyMs: 30_000 }).data ?? [];
  const uses = useUse(nodes);
  return (
    <div class="hosts">
      {nodes.map((node) => (
        <Host
          key={node.id}
          node={node}
          use={uses.get(node.id)}
          rows={rowsOn(node, rows)}
          disks={disks.filter((disk) => disk.node === node.name)}
        />
      ))}
    </div>
  );
}

function ControlNodes() {
  const cluster = useResource<Api["Member"][]>("/cluster/members", { everyMs: 5000 });
  return (
    <Card title="Control nodes">
      <Loaded from={cluster}>
        {(members) => (
          <Table
            rows={members}
            id={({ id }) => id}
            minor={["Address"]}
            columns={{
              Name: ({ name }) => <strong>{name}</strong>,
              Status: ({ reachable }) =>
                typeof reachable === "boolean" ? (
                  <Status {...statusHealth(reachable ? "ready" : "unreachable")} />
                ) : (
                  <Status tone="idle" label="Unknown" />
                ),
              Role: ({ leader, role }) => (leader ? "Leader" : capital(role)),
              Address: ({ address }) => <code>{address}</code>,
              "Entries behind": ({ lag }) => lag ?? "–",
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function Nodes() {
  const { nodes } = useStore(live);
  const found = search(
    nodes,
    useParameter("q"),
    (node) =>
      `${node.name} ${node.address} ${nodeHealth(node).label} ${Object.entries(node.labels ?? {}).map((label) => label.join("="))}`,
  );
  return (
    <Page
      title="Nodes"
      about={`${nodes.filter((node) => node.status === "ready").length} of ${count(nodes.length, "node")} ready`}
      actions={<Search label="Search nodes" />}
    >
      {found.length ? (
        <section>
          <Paged items={found} size={12}>
            {(page) => <Hosts nodes={page} />}
          </Paged>
        </section>
      ) : (
        <Card>{nodes.length ? <NoMatch /> : <NoNodes />}</Card>
      )}
      {can("cluster:read") && <ControlNodes />}
    </Page>
  );
}
