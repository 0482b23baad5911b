import { useMemo } from "preact/hooks";
import type { Row } from "../api/types";
import { capital, count } from "../format";
import { type Application, needsAttention } from "../state/applications";
import { isTemplate, rowHealth } from "../state/health";
import { compare, fullName, linkTo, live } from "../state/live";
import { route } from "../state/route";
import { can } from "../state/session";
import { useStore } from "../state/store";
import { Search, Select } from "../ui/filters";
import { Card, Empty, Page, Tabs } from "../ui/layout";
import { NoMatch, Table } from "../ui/table";
import { Bar, Status, Time } from "../ui/values";
import { LogSearch } from "./log-search";

const PRIORITY = { bad: 0, warn: 1, busy: 2, good: 3, idle: 4 };

export const kindOf = (row: Row) => (row.is_schedule ? "schedule" : row.chain ? "step" : row.schedule_id ? "run" : row.kind);
const healthOf = (row: Row & Partial<Application>) => row.health ?? rowHealth(row);
export const rowText = (row: Row) => `${fullName(row)} ${row.image} ${row.status} ${healthOf(row).label}`;
export const nameCell = (row: Row) => (
  <a class="name" href={linkTo(row)}>
    <span>{row.namespace}/</span>
    {row.name}
  </a>
);
export const statusCell = (row: Row & Partial<Application>) => (
  <span class="tags">
    <Status {...healthOf(row)} />
    {row.failedUpdate && <Status tone="warn" label="Update failed" />}
  </span>
);
export const readyCell = (row: Row) =>
  row.kind === "job" ? (
    "–"
  ) : (
    <span class="ready">
      <Bar value={row.ready} total={row.desired} />
      {row.ready}/{row.desired}
    </span>
  );

export function outputLink(row: Row) {
  return (
    !isTemplate(row) && (
      <a href={linkTo(row, "logs")} aria-label={`Logs of ${fullName(row)}`}>
        Logs
      </a>
    )
  );
}

export const NoDeployments = () => (
  <Empty icon="deployments" title="No deployments yet" command="ring apply app.yaml">
    Apply a manifest to start a worker or a job.
  </Empty>
);

function byPriority(rows: Application[]): Application[] {
  return rows
    .map((row) => ({ row, rank: Math.min(PRIORITY[row.health.tone], row.failedUpdate ? PRIORITY.warn : PRIORITY.idle) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ row }) => row);
}

function select(rows: Application[], query: URLSearchParams): Application[] {
  const { namespace, kind, status, sort } = Object.fromEntries(query);
  const hasStatus = (row: Application) => (status === "Problems" ? needsAttention(row) : row.health.label === status);
  const found = rows.filter(
    (row) => (!namespace || row.namespace === namespace) && (!kind || kindOf(row) === kind) && (!status || hasStatus(row)),
  );
  if (sort === "change") return found.sort((a, b) => compare(b.updated_at, a.updated_at));
  return sort === "name" ? found : byPriority(found);
}

export function Deployments() {
  const rows = useStore(live).applications;
  const { query } = useStore(route);
  const namespaces = useMemo(() => [...new Set(rows.map((row) => row.namespace))], [rows]);
  const statuses = useMemo(() => [...new Set(rows.map((row) => row.health.label))].sort(), [rows]);
  return (
    <Page title="Deployments" about={`${count(rows.length, "deployment")} in ${count(namespaces.length, "namespace")}`}>
      <Card
        tools={
          <>
            <Search label="Search deployments" />
            <Select name="namespace" label="Namespace" all="All namespaces" options={namespaces} />
            <Select name="kind" label="Kind" all="All kinds" options={["worker", "job", "schedule", "run"]} text={capital} />
            <Select name="status" label="Status" all="All statuses" options={["Problems", ...statuses]} />
            <Select
              name="sort"
              label="Order"
              all="Problems first"
              options={["name", "change"]}
              text={(value) => (value === "name" ? "By name" : "Latest change")}
            />
          </>
        }
      >
        <Table
          rows={select(rows, query)}
          id={(row) => row.id}
          text={rowText}
          minor={["Kind", "Image", "Restarts", "Changed"]}
          empty={rows.length ? <NoMatch /> : <NoDeployments />}
          columns={{
            Name: nameCell,
            Status: statusCell,
            Ready: readyCell,
            Kind: (row) => capital(kindOf(row)),
            Image: (row) => (row.image ? <code>{row.image}</code> : <span class="muted">{row.runtime}</span>),
            Restarts: (row) => row.restarts,
            Changed: (row) => <Time value={row.updated_at} />,
            Actions: outputLink,
          }}
        />
      </Card>
    </Page>
  );
}

export function LogSources({ tab }: { tab: string }) {
  const rows = useStore(live).applications;
  return (
    <Page title="Logs and shell" about="Read or search the output of instances, or open a terminal.">
      <Tabs current={`#/logs/${tab}`} links={{ "Live output": "#/logs/", "Search old output": "#/logs/search" }} />
      {tab === "search" ? (
        <LogSearch />
      ) : (
        <Card tools={<Search label="Search deployments" />}>
          <Table
            rows={byPriority(rows.filter((row) => !isTemplate(row)))}
            id={(row) => row.id}
            text={rowText}
            empty={<NoDeployments />}
            columns={{
              Name: (row) => (
                <a class="name" href={linkTo(row, "logs")}>
                  <span>{row.namespace}/</span>
                  {row.name}
                </a>
              ),
              Status: statusCell,
              Ready: readyCell,
              Actions: (row) => (
                <div class="inline end">
                  {row.status === "running" && row.desired > 0 && can("deployments:write") && (
                    <a href={linkTo(row, "shell")} aria-label={`Shell of ${fullName(row)}`}>
                      Shell
                    </a>
                  )}
                  {outputLink(row)}
                </div>
              ),
            }}
          />
        </Card>
      )}
    </Page>
  );
}
