import { count, number, sum } from "../format";
import { nodeHealth } from "../state/health";
import { live } from "../state/live";
import { can } from "../state/session";
import { useStore } from "../state/store";
import { Card, Page } from "../ui/layout";
import { Bar, Message, Stat, Status } from "../ui/values";
import { NoDeployments } from "./deployments";
import { NoNodes } from "./nodes";
import { ProblemList, RecentEvents } from "./problems";
import { NAMES, reservedText, shareInUse, useUse } from "./usage";

const SUMMARY_ROWS = 5;

function Totals() {
  const { applications, nodes } = useStore(live);
  const workers = applications.filter((row) => row.kind !== "job" && row.status !== "deleted");
  const ready = nodes.filter((node) => node.status === "ready");
  const usable = ready.filter((node) => node.schedulable);
  const share = (label: string, value: number, total: number) => (
    <Stat label={label} value={number(value)}>
      of {number(total)}
      <Bar value={value} total={total} />
    </Stat>
  );
  const uses = [...useUse(nodes).values()];
  const use = (kind: "cpu" | "memory") => {
    const share = shareInUse(uses, kind);
    return (
      <Stat label={`${NAMES[kind]} in use`} value={share === undefined ? "–" : `${Math.round(100 * share)}%`}>
        {uses.length < ready.length && `measured on ${uses.length} of ${count(ready.length, "node")}`}
        <Bar value={share ?? 0} total={1} />
        <Message text={reservedText(usable, kind)} />
      </Stat>
    );
  };
  return (
    <div class="card stats">
      {share(
        "Worker instances ready",
        sum(workers, (row) => row.ready),
        sum(workers, (row) => row.desired),
      )}
      {can("nodes:read") && (
        <>
          {share("Nodes ready", ready.length, nodes.length)}
          {use("cpu")}
          {use("memory")}
        </>
      )}
    </div>
  );
}

export function Now() {
  const { applications: rows, nodes } = useStore(live);
  return (
    <Page title="Now" about="Current problems and load of the cluster.">
      <ProblemList />
      <Totals />
      <div class="columns">
        {rows.length ? (
          <RecentEvents />
        ) : (
          <Card title="Deployments">
            <NoDeployments />
          </Card>
        )}
        {can("nodes:read") && (
          <Card title="Nodes" tools={<a href="#/nodes">All nodes</a>}>
            {!nodes.length && <NoNodes />}
            {nodes.slice(0, SUMMARY_ROWS).map((node) => (
              <a key={node.id} class="entry" href={`#/nodes/${node.name}`}>
                <strong>{node.name}</strong>
                <small>{count(node.instances ?? 0, "instance")}</small>
                <Status {...nodeHealth(node)} />
              </a>
            ))}
          </Card>
        )}
      </div>
    </Page>
  );
}
