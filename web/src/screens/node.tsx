import { useResource } from "../api/resource";
import type { Api, Disk, NodeUsage } from "../api/types";
import { bytes, capital, count, number } from "../format";
import { nodeHealth } from "../state/health";
import { live } from "../state/live";
import { useStore } from "../state/store";
import { Card, Empty, Loaded, Notice, Page, ReadOnly } from "../ui/layout";
import { lazy } from "../ui/lazy";
import { Table } from "../ui/table";
import { Facts, Labels, Status, Tags, Time } from "../ui/values";
import { nameCell, statusCell } from "./deployments";
import { DiskSpace, NodeActions, rowsOn } from "./nodes";
import { ProblemNotices } from "./problems";
import { Meter, newestUse } from "./usage";

const Chart = lazy(() => import("../ui/chart"));
const percent = (value: number) => `${number(value)}%`;

function Usage({ usage: { samples, memory_total_bytes, problem } }: { usage: NodeUsage }) {
  if (problem) return <Notice tone="warn" title="The usage is not available" text={problem} />;
  if (!samples.length)
    return (
      <Empty icon="now" title="No samples yet">
        The agent measures its host every 10 seconds.
      </Empty>
    );
  const times = samples.map((sample) => sample.time);
  return (
    <div class="columns">
      <Chart label="CPU" times={times} values={samples.map((sample) => sample.cpu_percent)} max={100} format={percent} />
      <Chart
        label="Memory"
        times={times}
        values={samples.map((sample) => sample.memory_bytes)}
        max={memory_total_bytes}
        format={bytes}
      />
    </div>
  );
}

export function NodePage({ name }: { name: string }) {
  const { nodes, rows } = useStore(live);
  const node = nodes.find((candidate) => candidate.name === name);
  const usage = useResource<NodeUsage>(!!node && `/nodes/${node.id}/usage`, { everyMs: 10_000 });
  const disks = useResource<Disk[]>(!!node && `/nodes/disks?node=${node.id}`, { everyMs: 10_000 });
  const data = useResource<Api["NodeDetails"]>(!!node && `/nodes/${node.id}`, { watch: node, pauseMs: 2000 }).data?.data ?? [];
  if (!node)
    return (
      <Page title={name}>
        <Card>
          <Empty icon="search" title="Node not found">
            The cluster has no node with this name. <a href="#/nodes">Show all nodes</a>.
          </Empty>
        </Card>
      </Page>
    );
  return (
    <Page
      title={name}
      status={<Status {...nodeHealth(node)} />}
      about={`Node with ${count(node.instances ?? 0, "instance")}`}
      actions={
        <>
          <ReadOnly without="nodes:write" />
          <NodeActions node={node} />
        </>
      }
    >
      <ProblemNotices of={({ subject }) => subject.kind === "node" && subject.name === name} />
      {node.drain && node.drain.workers + node.drain.jobs > 0 && (
        <Notice
          tone="busy"
          title="Drain in progress"
          text={`${count(node.drain.workers, "worker")} and ${count(node.drain.jobs, "job")} remain.`}
        >
          <span>
            Deadline <Time value={node.drain.deadline} />
          </span>
        </Notice>
      )}
      <Card title="Usage in the last hour">
        <Loaded from={usage}>{(samples) => <Usage usage={samples} />}</Loaded>
      </Card>
      <div class="columns">
        <Card title="Instances">
          <Table
            rows={rowsOn(node, rows)}
            id={(row) => row.id}
            size={10}
            empty={
              <Empty icon="deployments" title="No instances">
                {node.schedulable ? "ring can place new instances here." : "Uncordon the node to place instances here."}
              </Empty>
            }
            columns={{ Deployment: nameCell, Status: statusCell, Instances: (row) => row.nodes?.[name] }}
          />
        </Card>
        <Card title="Host">
          <div class="stack">
            <Meter node={node} use={newestUse(usage.data)} kind="cpu" />
            <Meter node={node} use={newestUse(usage.data)} kind="memory" />
            {disks.data?.map((disk) => (
              <DiskSpace key={disk.path} disk={disk} label={`Disk of ${disk.path}`} />
            ))}
          </div>
          <Facts
            values={{
              Address: node.address,
              Platform: node.platform,
              Version: node.agent_version,
              GPUs: node.gpus && `${node.gpus.reserved} of ${node.gpus.total} reserved`,
              Runtimes: <Tags values={node.runtimes.map(({ kind }) => kind)} />,
              Labels: <Labels labels={node.labels} />,
              Joined: <Time value={node.created_at} />,
            }}
          />
        </Card>
      </div>
      {data.length > 0 && (
        <Card title="Data that is only on this node">
          <Table
            rows={data}
            id={({ description }) => description}
            size={10}
            columns={{
              Data: ({ description }) => capital(description),
              "During a drain": ({ deployments }) =>
                deployments.length ? "Its instances stop at the deadline and wait for the node" : "Stays on the node",
            }}
          />
        </Card>
      )}
    </Page>
  );
}
