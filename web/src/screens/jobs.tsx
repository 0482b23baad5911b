import { request } from "../api/client";
import type { Api, Row } from "../api/types";
import { search } from "../format";
import { isTemplate, statusHealth } from "../state/health";
import { compare, fullName, linkTo, live } from "../state/live";
import { useParameter } from "../state/route";
import { useStore } from "../state/store";
import { Action } from "../ui/action";
import { Search } from "../ui/filters";
import { Icon } from "../ui/icon";
import { Card, Empty, Page, ReadOnly } from "../ui/layout";
import { NoMatch, Paged, Table } from "../ui/table";
import { Message, Status, Time } from "../ui/values";
import { nameCell, outputLink, rowText, statusCell } from "./deployments";
import { useSchedule } from "./run-steps";

const STRIP_LENGTH = 10;

function Runs({ namespace, runs }: { namespace: string; runs: Api["ScheduleRun"][] }) {
  return (
    <div>
      <small>{runs.length ? "Last runs, newest on the right" : "No runs yet"}</small>
      <div class="strip">
        {Array.from({ length: STRIP_LENGTH }, (_, index) => STRIP_LENGTH - 1 - index).map((age) => {
          const run = runs[age];
          if (!run) return <i key={age} />;
          const tone = run.status === "running" ? "busy" : statusHealth(run.status).tone;
          const label = `${statusHealth(run.status).label}: ${run.name}`;
          return (
            <a key={run.id} class={tone} href={linkTo({ namespace, name: run.name }, "logs")} title={label} aria-label={label}>
              <Icon name={tone} />
            </a>
          );
        })}
      </div>
    </div>
  );
}

export function Schedule({ row }: { row: Row }) {
  const { data, error } = useSchedule(row.id);
  const common = { subject: fullName(row), needs: "deployments:write" } as const;
  const post = (action: string, body?: object) => () => request("POST", `/schedules/${row.id}/${action}`, body);
  const suspended = row.reason === "suspended";
  return (
    <div class="schedule" aria-busy={!data && !error}>
      <div>
        {nameCell(row)}
        <Message text={error ?? (data && `\`${data.cron}\` ${data.timezone}`)} />
      </div>
      {data ? <Runs namespace={row.namespace} runs={data.runs} /> : <div />}
      <div>
        <small>Next run</small>
        <div>{suspended ? <Status tone="idle" label="Suspended" /> : <Time value={data?.next_run_at} />}</div>
      </div>
      <div class="inline end">
        {suspended ? (
          <Action
            {...common}
            label="Resume"
            effect="Runs start again at the scheduled times. Missed times start no run."
            done="Schedule resumed"
            run={post("resume")}
          />
        ) : (
          <Action
            {...common}
            label="Suspend"
            effect="The schedule starts no further runs. Existing runs continue."
            done="Schedule suspended"
            run={post("suspend")}
          />
        )}
        <Action
          {...common}
          label="Run now"
          effect="ring starts one additional run. The overlap rule of the schedule applies."
          done="Run created"
          run={post("run", {})}
        />
      </div>
    </div>
  );
}

export function Jobs() {
  const { rows } = useStore(live);
  const schedules = rows.filter((row) => row.is_schedule && row.status !== "deleted");
  const found = search(schedules, useParameter("q"), rowText);
  const jobs = rows.filter((row) => row.kind === "job" && !isTemplate(row)).sort((a, b) => compare(b.created_at, a.created_at));
  return (
    <Page title="Jobs and schedules" about="Select a run to read its output." actions={<Search label="Search jobs" />}>
      <Card title="Schedules" tools={<ReadOnly without="deployments:write" />}>
        {schedules.length ? (
          !found.length && <NoMatch />
        ) : (
          <Empty icon="jobs" title="No schedules yet" command='schedule: "30 2 * * *"'>
            Add this field to a job to run it every night.
          </Empty>
        )}
        <Paged items={found} size={8}>
          {(page) => page.map((row) => <Schedule key={row.id} row={row} />)}
        </Paged>
      </Card>
      <Card title="Jobs and runs">
        <Table
          rows={jobs}
          id={(row) => row.id}
          text={rowText}
          minor={["Exit code"]}
          empty={
            <Empty icon="jobs" title="No jobs yet" command="kind: job">
              A deployment with this field runs once and keeps its exit code.
            </Empty>
          }
          columns={{
            Name: nameCell,
            Status: statusCell,
            "Exit code": (row) => row.exit_code ?? "–",
            Created: (row) => <Time value={row.created_at} />,
            Actions: outputLink,
          }}
        />
      </Card>
    </Page>
  );
}
