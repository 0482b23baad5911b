import { useResource } from "../api/resource";
import type { Api, Row } from "../api/types";
import { duration } from "../format";
import { statusHealth } from "../state/health";
import { linkTo, live } from "../state/live";
import { useStore } from "../state/store";
import { Card } from "../ui/layout";
import { Table } from "../ui/table";
import { Status, Time } from "../ui/values";

/** The schedule with this id. It is read again when one of its jobs changes. */
export function useSchedule(id: string) {
  const rows = useStore(live).rows.filter((row) => row.id === id || row.schedule_id === id);
  const watch = rows.map((row) => row.status + row.reason + row.updated_at).join();
  return useResource<Api["Schedule"]>(`/schedules/${id}`, { watch, everyMs: 60_000 });
}

const isSkipped = (step: Api["RunStep"]) => step.status === "failed" && step.reason === "dependency_failed";
const timeOf = ({ started_at, finished_at }: Api["RunStep"]) =>
  started_at && finished_at ? duration(Date.parse(finished_at) - Date.parse(started_at)) : "–";

/** The steps of the run that contains a job, or of each run of a scheduled job. It is empty without a chain. */
export function RunSteps({ row, schedule }: { row: Row; schedule: string }) {
  const runs = (useSchedule(schedule).data?.runs ?? []).filter((run) =>
    run.steps?.some((step) => row.is_schedule || step.id === row.id),
  );
  const steps = runs.flatMap((run) => run.steps ?? []);
  return (
    steps.length > 0 && (
      <Card title="Steps">
        <Table
          rows={steps}
          id={(step) => step.id}
          text={(step) => `${step.name} ${step.status}`}
          minor={["Exit code", "Started"]}
          empty={null}
          columns={{
            Step: (step) => <a href={linkTo({ namespace: row.namespace, name: step.name }, "logs")}>{step.name}</a>,
            Status: (step) =>
              isSkipped(step) ? <Status tone="idle" label="Skipped" /> : <Status {...statusHealth(step.status)} />,
            "Exit code": (step) => step.exit_status?.code ?? "–",
            Started: (step) => <Time value={step.started_at} />,
            Duration: timeOf,
          }}
        />
      </Card>
    )
  );
}
