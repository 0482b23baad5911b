import { useResource } from "../../api/resource";
import type { Api, Row } from "../../api/types";
import { bytes, number, shortId, words } from "../../format";
import { type Health, statusHealth } from "../../state/health";
import { linkTo } from "../../state/live";
import { can } from "../../state/session";
import { Card, Empty, Loaded } from "../../ui/layout";
import { Table } from "../../ui/table";
import { Message, Status, Time } from "../../ui/values";
import { Schedule } from "../jobs";
import { ProblemNotices } from "../problems";
import { RunSteps } from "../run-steps";
import { Events } from "./events";
import { History } from "./history";
import { Specification } from "./specification";
import { Timeline } from "./timeline";

function instanceHealth({ status, ready, failing_checks, exit_status: exit, stop_cause }: Api["Instance"]): Health {
  if (failing_checks?.length) return { tone: "warn", label: "Unhealthy" };
  if (stop_cause) return { tone: "idle", label: words(stop_cause) };
  if (exit?.oom_killed) return { tone: "bad", label: "Out of memory" };
  if (typeof exit?.code === "number") return { tone: exit.code ? "bad" : "good", label: `Exit code ${exit.code}` };
  if (exit) return { tone: "bad", label: exit.signal ? `Signal ${exit.signal}` : words(exit.reason ?? status) };
  if (status === "running") return ready ? statusHealth("ready") : { tone: "busy", label: "Not ready" };
  return statusHealth(status);
}

function Instances({ row, instances }: { row: Row; instances: Api["Instance"][] }) {
  const running = instances.filter((instance) => instance.status === "running").length;
  const metrics = useResource<Api["DeploymentMetrics"]>(running > 0 && `/deployments/${row.id}/metrics`, {
    watch: running,
    pauseMs: 2000,
    everyMs: Math.max(10_000, running * 200),
  });
  const usage = (id: string, format: (usage: Api["Usage"]) => string) => {
    const found = metrics.data?.instances.find((entry) => entry.instance === id)?.usage;
    return found ? format(found) : "–";
  };
  return (
    <Card title="Instances">
      <Table
        rows={instances.toSorted((a, b) => Number(!!a.exit_status) - Number(!!b.exit_status))}
        id={({ id }) => id}
        size={10}
        minor={["CPU", "Memory", "Started"]}
        empty={
          <Empty icon="deployments" title="No instances">
            Instances appear when ring places them on a node.
          </Empty>
        }
        columns={{
          Instance: ({ id, address, slot, role }) => (
            <>
              <code>{shortId(id)}</code>
              <Message text={row.kind === "worker" ? `Slot ${slot}${role ? `, ${role.replace("_", " ")}` : ""}` : null} />
              <Message text={address} />
            </>
          ),
          Status: (instance) => (
            <>
              <Status {...instanceHealth(instance)} />
              <Message text={instance.failing_checks?.[0]?.message ?? instance.exit_status?.message} />
            </>
          ),
          Node: ({ node }) => node && <a href={`#/nodes/${node}`}>{node}</a>,
          CPU: ({ id }) => usage(id, (value) => `${number(value.cpu_millis / 10)}%`),
          Memory: ({ id }) => usage(id, (value) => bytes(value.memory_bytes)),
          Started: ({ started_at }) => <Time value={started_at} />,
          Actions: ({ id, status }) => (
            <div class="inline end">
              {status === "running" && can("deployments:write") && (
                <a href={linkTo(row, "shell", id)} aria-label={`Shell of ${shortId(id)}`}>
                  Shell
                </a>
              )}
              <a href={linkTo(row, "logs", id)} aria-label={`Logs of ${shortId(id)}`}>
                Logs
              </a>
            </div>
          ),
        }}
      />
    </Card>
  );
}

export function Overview({ row, details, versions }: { row: Row; details: Api["Deployment"]; versions: Row[] }) {
  const events = useResource<Api["DeploymentEvent"][]>(`/deployments/${row.id}/events?limit=200`, {
    watch: row,
    everyMs: 30_000,
  });
  const schedule = row.is_schedule ? row.id : row.schedule_id;
  const routes = (details.routes ?? []).map(({ host, path, listen }) => (listen ? `tcp:${listen}` : `${host}${path ?? "/"}`));
  return (
    <>
      <ProblemNotices
        namespace={row.namespace}
        of={({ kind, subject }) =>
          subject.kind === "route" ? routes.includes(subject.name) : kind === "worker_crashes" && subject.name === row.name
        }
      />
      {row.is_schedule ? (
        <Card title="Schedule">
          <Schedule row={row} />
        </Card>
      ) : (
        !row.chain && (
          <>
            <Instances row={row} instances={details.instances ?? []} />
            <Timeline details={details} events={events.data ?? []} versions={versions} />
          </>
        )
      )}
      {schedule && <RunSteps row={row} schedule={schedule} />}
      {(row.kind !== "job" || row.is_schedule || row.chain) && <History namespace={row.namespace} name={row.name} />}
      <div class="columns">
        <Card title="Events">
          <Loaded from={events}>{(list) => <Events events={list} details={details} />}</Loaded>
        </Card>
        <Specification row={row} details={details} />
      </div>
    </>
  );
}
