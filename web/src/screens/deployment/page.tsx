import { request } from "../../api/client";
import { useResource } from "../../api/resource";
import type { Api } from "../../api/types";
import { capital } from "../../format";
import type { Application } from "../../state/applications";
import { isFailedJob, isFailedUpdate, isTemplate, rowHealth, statusHealth } from "../../state/health";
import { fullName, linkTo, live } from "../../state/live";
import { releaseLink } from "../../state/releases";
import { useParameter } from "../../state/route";
import { useStore } from "../../state/store";
import { Action } from "../../ui/action";
import { Card, Empty, Loaded, Needs, Notice, Page, ReadOnly, Tabs } from "../../ui/layout";
import { Status } from "../../ui/values";
import { CanaryActions, CanaryCard, useCanaries } from "../canary";
import { kindOf } from "../deployments";
import { Logs } from "./logs";
import { Overview } from "./overview";
import { Rollback } from "./rollback";
import { Shell } from "./shell";

function Actions({ row, details }: { row: Application; details?: Api["Deployment"] }) {
  const common = { subject: fullName(row), needs: "deployments:write" } as const;
  const post = (action: string, body?: object) => request("POST", `/deployments/${row.id}/${action}`, body);
  const worker = row.kind !== "job";
  return (
    <>
      <ReadOnly without={common.needs} />
      {(details?.has_previous || row.replaces || row.failedUpdate) && <Rollback application={row} />}
      {isFailedJob(row) && details?.run?.step && (
        <Action
          {...common}
          label="Continue run"
          effect="The failed and skipped steps run again. The completed ones keep their results."
          done="Run continues"
          run={() => post("rerun-failed")}
        />
      )}
      {isFailedJob(row) && details?.indexes && !details.run?.step && (
        <Action
          {...common}
          label="Rerun failed indexes"
          effect="A new job replaces this one, and omits the completed indexes."
          done="Job started"
          run={() => post("rerun-failed")}
        />
      )}
      {!worker && ["completed", "failed"].includes(row.status) && (
        <Action
          {...common}
          label="Run again"
          effect="A new job with the same specification replaces this job and its output."
          done="Job started"
          run={() => post("restart")}
        />
      )}
      {worker && (
        <Action
          {...common}
          label="Restart"
          effect={
            details?.health_checks?.length
              ? "ring replaces all instances. If a rolling update is possible, the service stays available."
              : "Without health checks, ring replaces all instances at once. This interrupts the service."
          }
          done="Restart started"
          run={() => post("restart")}
        />
      )}
      {worker && !details?.autoscale && details?.manifest?.replicas !== "all" && (
        <Action
          {...common}
          label="Scale"
          effect="ring starts or stops instances. The next apply restores the number from the manifest."
          done="Number of instances changed"
          run={(form) => post("scale", { replicas: Number(form.get("replicas")) })}
        >
          <label>
            Instances
            <input name="replicas" type="number" min={0} defaultValue={String(row.desired)} required />
          </label>
        </Action>
      )}
    </>
  );
}

function RunningCanary({ namespace, name }: { namespace: string; name: string }) {
  const { data, error } = useCanaries(namespace);
  const canary = data?.find((candidate) => candidate.name === name);
  if (!canary) return null;
  return (
    <>
      {error && <Notice tone="warn" title="The counts of the canary may be outdated" text={error} />}
      <CanaryCard canary={canary} title="Canary">
        <CanaryActions canary={canary} />
      </CanaryCard>
    </>
  );
}

export function Deployment({ namespace, name, tab }: { namespace: string; name: string; tab: string }) {
  const { rows, latest, applications } = useStore(live);
  const id = useParameter("id");
  const versions = rows.filter((row) => row.name === name && row.namespace === namespace);
  const row = versions.find((version) => version.id === id) ?? latest.get(fullName({ namespace, name }));
  const details = useResource<Api["Deployment"]>(!!row && `/deployments/${row.id}`, { watch: row });
  if (!row)
    return (
      <Page title={name}>
        <Card>
          <Empty icon="search" title="Deployment not found">
            The deployment was deleted, or you have no access to its namespace. <a href="#/deployments">Show all deployments</a>.
          </Empty>
        </Card>
      </Page>
    );
  const failedUpdate = versions.find((version) => version.parent_id === row.id && isFailedUpdate(version));
  const application = applications.find((candidate) => candidate.id === row.id);
  const health = application?.health ?? rowHealth(row);
  const { ready, desired } = application ?? row;
  const instances = details.data?.instances ?? [];
  return (
    <Page
      title={name}
      status={<Status {...health} />}
      about={
        <>
          {capital(kindOf(row))} in <a href={`#/deployments?namespace=${namespace}`}>{namespace}</a>
          {row.kind !== "job" && ` · ${ready} of ${desired} ready`}
          {details.data?.release && (
            <>
              {" · release "}
              <a href={releaseLink({ namespace, name: details.data.release })}>{details.data.release}</a>
            </>
          )}
        </>
      }
      actions={row.status !== "deleted" && application && <Actions row={application} details={details.data} />}
    >
      {!isTemplate(row) && (
        <Tabs
          current={linkTo(row, tab)}
          links={{ Overview: linkTo(row), Logs: linkTo(row, "logs"), Shell: linkTo(row, "shell") }}
        />
      )}
      {failedUpdate && (
        <Notice tone="warn" title="The last update failed, so this version remains" text={failedUpdate.message}>
          <a href={linkTo(failedUpdate, "logs")}>View output</a>
        </Notice>
      )}
      {row.message && !row.is_schedule && (
        <Notice
          tone={health.tone}
          title={
            row.status === "pending"
              ? "Why this deployment is pending"
              : isFailedJob(row)
                ? "The job failed"
                : statusHealth(row.reason ?? row.status).label
          }
          text={row.message}
        >
          {isFailedJob(row) && tab !== "logs" && <a href={linkTo(row, "logs")}>View output</a>}
        </Notice>
      )}
      {!tab && versions.length > 1 && <RunningCanary namespace={namespace} name={name} />}
      {tab === "logs" ? (
        <Logs row={row} instances={instances} />
      ) : (
        <Loaded from={details}>
          {(data) =>
            tab === "shell" ? (
              <Needs permission="deployments:write">
                <Shell id={row.id} instances={instances} />
              </Needs>
            ) : (
              <Overview row={row} details={data} versions={versions} />
            )
          }
        </Loaded>
      )}
    </Page>
  );
}
