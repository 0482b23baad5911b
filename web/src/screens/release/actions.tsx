import { request } from "../../api/client";
import type { Api } from "../../api/types";
import { fullName } from "../../state/live";
import type { Release } from "../../state/releases";
import { Action, type Preview } from "../../ui/action";
import { Facts, Message } from "../../ui/values";
import { ReleaseChanges } from "./changes";

interface Props {
  newest: Release;
  history: Release[];
}

const common = (release: Release) => ({ subject: fullName(release), needs: "deployments:write" }) as const;
const post = (release: Release, action: string, body: object) =>
  request<Api["ReleaseReply"]>("POST", `/releases/${fullName(release)}/${action}`, body);

function Plan({ plan, history }: { plan: Api["ReleaseReply"]; history: Release[] }) {
  const describe = (number: number) => {
    const release = history.find((candidate) => candidate.number === number);
    return (
      <>
        Release {number}
        {release && ` (${release.status})`}
        <Message text={release?.note && `\`${release.note.replaceAll("`", "'")}\``} />
      </>
    );
  };
  return (
    <>
      <Facts values={{ From: describe(plan.from), To: plan.to ? describe(plan.to) : "No earlier release has succeeded." }} />
      <ReleaseChanges changes={plan.changes ?? []} />
    </>
  );
}

/** Without `to`, the control node selects the target. */
export function RollbackAction({ newest, history, to }: Props & { to?: number }) {
  async function preview(form: FormData): Promise<Preview> {
    const body: Api["RollbackRelease"] = { to, prune: form.has("prune") };
    const plan = await post(newest, "rollback", { ...body, dry_run: true });
    return {
      view: <Plan plan={plan} history={history} />,
      consequences: plan.consequences,
      // After a newer release, the rollback would not make the changes that the dialog shows.
      run: () => post(newest, "rollback", { ...body, to: plan.to, if_release: plan.from }),
    };
  }
  return (
    <Action
      {...common(newest)}
      label={to ? `Roll back to ${to}` : "Roll back"}
      danger
      effect="A new release restores the images and configs of the target. It runs no job, and restores no secrets or data."
      done="Rollback started"
      preview={preview}
    >
      <label class="option">
        <input name="prune" type="checkbox" />
        Delete the deployments that the target lacks. Their volumes stay.
      </label>
    </Action>
  );
}

export function AbortAction({ newest, history }: Props) {
  const body: Api["AbortRelease"] = { if_release: newest.number };
  return (
    <Action
      {...common(newest)}
      label="Abort"
      danger
      effect="ring cancels the updates and canaries of this release. Finished deployments return to the last release that has succeeded."
      done="Release aborted"
      preview={async () => {
        const plan = await post(newest, "abort", { ...body, dry_run: true });
        return {
          view: <Plan plan={plan} history={history} />,
          consequences: plan.consequences,
          run: () => post(newest, "abort", body),
        };
      }}
    />
  );
}

export function PromoteAction({ newest, canaries }: { newest: Release; canaries: Api["Canary"][] }) {
  const body: Api["PromoteRelease"] = { if_release: newest.number };
  return (
    <Action
      {...common(newest)}
      label="Promote"
      effect={`The observation ends, and release ${newest.number} replaces the old version of ${canaries.map(({ name }) => name).join(", ")}.`}
      done="Release promoted"
      run={() => post(newest, "promote", body)}
    />
  );
}
