import { useMemo } from "preact/hooks";
import { useResource } from "../api/resource";
import type { Api } from "../api/types";
import { count, number, sum } from "../format";
import { nodeHealth } from "../state/health";
import { compare, fullName, linkTo, live } from "../state/live";
import * as find from "../state/problems";
import { can } from "../state/session";
import { useStore } from "../state/store";
import { useTargets } from "../state/volumes";
import { Icon } from "../ui/icon";
import { Card, Empty, Loading, Notice, Page } from "../ui/layout";
import { Paged } from "../ui/table";
import { Bar, Message, Stat, Status, Time, tick } from "../ui/values";
import { NoDeployments } from "./deployments";
import { NoNodes } from "./nodes";
import { NAMES, reservedText, shareInUse, useUse } from "./usage";

const MAX_UNGROUPED = 3;
const SUMMARY_ROWS = 5;

function useProblems() {
  const state = useStore(live);
  const now = useStore(tick);
  const cluster = useResource<Api["Member"][]>(can("cluster:read") && "/cluster/members", { everyMs: 5000 });
  const ingress = useResource<Api["Ingress"]>(can("cluster:read") && "/ingress", { everyMs: 30_000 });
  const webhooks = useResource<Api["Webhook"][]>(can("webhooks:read") && "/webhooks", { everyMs: 30_000 });
  const certificates = useResource<Api["Certificate"][]>("/certificates", { everyMs: 60_000 });
  const routes = useResource<Api["ListedRoute"][]>("/routes", { watch: state, pauseMs: 10_000 });
  const releases = useResource<Api["Release"][]>("/releases", { watch: state.rows, pauseMs: 5000, everyMs: 30_000 });
  const volumes = useResource<Api["VolumeStatus"][]>(can("volumes:read") && "/volumes/status", { everyMs: 15_000 });
  const targets = useTargets();
  const isUpdating = state.applications.some((row) => row.replaces);
  const canaries = useResource<Api["Canary"][]>(isUpdating && "/canaries", { everyMs: 5000 });
  const deployments = useMemo(() => find.deploymentProblems(state, now), [state, now]);
  const problems = [
    cluster.data ? find.clusterProblems(cluster.data) : [],
    state.nodes.flatMap(find.nodeProblems),
    deployments,
    find.releaseProblems(releases.data ?? [], now),
    canaries.data?.flatMap(find.canaryProblems) ?? [],
    volumes.data?.flatMap(find.volumeProblems) ?? [],
    targets.data?.flatMap(find.snapshotProblems) ?? [],
    ingress.data?.nodes.flatMap(find.ingressProblems) ?? [],
    certificates.data?.flatMap(find.certificateProblems) ?? [],
    routes.data?.flatMap(find.routeProblems) ?? [],
    webhooks.data?.flatMap(find.webhookProblems) ?? [],
  ]
    .flat()
    .sort((a, b) => compare(a.tone, b.tone));
  const sources = [cluster, ingress, webhooks, certificates, routes, releases, canaries, volumes, targets];
  const error = sources.find((source) => source.error)?.error;
  const clusterChecked = (cluster.data && targets.data) || !can("cluster:read");
  const volumesChecked = volumes.data || !can("volumes:read");
  return { problems, error, checked: routes.data && certificates.data && clusterChecked && volumesChecked };
}

function Severity({ tone }: Pick<find.Problem, "tone">) {
  return (
    <span class={`emblem ${tone}`} role="img" aria-label={tone === "bad" ? "Error" : "Warning"}>
      <Icon name={tone} />
    </span>
  );
}

function Group({ problems }: { problems: find.Problem[] }) {
  const [first] = problems;
  const list = (
    <Paged items={problems} size={10}>
      {(page) =>
        page.map((problem) => (
          <a key={problem.link + problem.subject + problem.text} class="problem" href={problem.link}>
            <Severity tone={problem.tone} />
            <div>
              <strong>{problem.subject}</strong> {problem.text}.<Message text={problem.detail} />
            </div>
            {problem.since && <Time value={problem.since} />}
            <span class="cause">
              {problem.action}
              <Icon name="next" />
            </span>
          </a>
        ))
      }
    </Paged>
  );
  if (!first || problems.length <= MAX_UNGROUPED) return list;
  return (
    <details>
      <summary class="problem">
        <Severity tone={first.tone} />
        <div>
          <strong>{number(problems.length)}</strong> {first.group}.
          <Message text={`${first.subject} and ${count(problems.length - 1, "other")}`} />
        </div>
        <span class="cause">
          Show list
          <Icon name="next" />
        </span>
      </summary>
      {list}
    </details>
  );
}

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
  const { problems, error, checked } = useProblems();
  const recent = useMemo(() => rows.toSorted((a, b) => compare(b.updated_at, a.updated_at)).slice(0, SUMMARY_ROWS), [rows]);
  const groups = [...new Set(problems.map((problem) => problem.group))];
  return (
    <Page title="Now" about="Current problems and load of the cluster.">
      <Card title={problems.length ? count(problems.length, "problem") : undefined}>
        {error && <Notice tone="warn" title="Some checks are not available" text={error} />}
        {groups.map((group) => (
          <Group key={group} problems={problems.filter((problem) => problem.group === group)} />
        ))}
        {!problems.length &&
          !error &&
          (checked ? (
            <Empty icon="good" title="No current problems">
              Failed jobs and backups, missing instances and unreachable nodes appear here.
            </Empty>
          ) : (
            <Loading />
          ))}
      </Card>
      <Totals />
      <div class="columns">
        <Card title="Latest changes" tools={<a href="#/deployments">All deployments</a>}>
          {!rows.length && <NoDeployments />}
          {recent.map((row) => (
            <a key={row.id} class="entry" href={linkTo(row)}>
              <strong>{fullName(row)}</strong>
              <Time value={row.updated_at} />
              <Status {...row.health} />
            </a>
          ))}
        </Card>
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
