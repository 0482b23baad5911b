import { request } from "../../api/client";
import type { Api } from "../../api/types";
import { shortId } from "../../format";
import { differences } from "../../manifest";
import type { Application } from "../../state/applications";
import { fullName } from "../../state/live";
import { Action, type Preview } from "../../ui/action";
import { Changes } from "../../ui/changes";
import { Notice } from "../../ui/layout";
import { Facts, Message } from "../../ui/values";

type Version = Pick<Api["Deployment"], "manifest" | "image_digest">;

const read = (id: string) => request<Api["Deployment"]>("GET", `/deployments/${id}`);

function describe(role: string, { manifest, image_digest }: Version) {
  const isProcess = manifest?.runtime === "process";
  return (
    <>
      {role}: <code>{isProcess ? [manifest.command].flat().join(" ") : manifest?.image}</code>
      {!isProcess && (
        <Message text={image_digest ? `\`${image_digest}\`` : "The digest is unknown, so the tag selects the image."} />
      )}
    </>
  );
}

function comparison([from, to]: [string, string], source: Version, target: Version, kept: object = {}) {
  const fields = ({ manifest, image_digest }: Version) => ({ ...manifest, digest: image_digest, ...kept });
  return (
    <>
      <Facts values={{ From: describe(from, source), To: describe(to, target) }} />
      <Changes changes={differences(fields(source), fields(target))} />
    </>
  );
}

async function preview({ id, replaces, failedUpdate }: Application): Promise<Preview> {
  const current = await read(id);
  const nothing = (text: string) => ({
    view: (
      <>
        <Notice tone="good" title="Nothing needs undoing" text={text} />
        <Facts values={{ Stays: describe(`Version ${shortId(id)}`, current) }} />
      </>
    ),
  });
  // The list of the page can be older than the end of the update.
  if (failedUpdate || current.rollout === "failed")
    return nothing("The last update failed, and ring has kept the version before it.");
  const run = () => request("POST", `/deployments/${id}/rollback`);
  if (replaces && current.rollout === "progressing")
    return { run, view: comparison(["The running update", "The version before it"], current, await read(replaces.id)) };
  if (!current.previous) return nothing("The deployment has no earlier version, or a rollback would repeat its finished work.");
  return {
    run,
    view: comparison(["The current version", "The previous version"], current, current.previous, { replicas: null }),
  };
}

export function Rollback({ application }: { application: Application }) {
  return (
    <Action
      label="Roll back"
      subject={fullName(application)}
      needs="deployments:write"
      danger
      effect={
        application.replaces
          ? "ring cancels the running update, and keeps the version before it."
          : "A rollback restores the previous specification and image, and keeps the number of instances. It restores no data."
      }
      done="Rollback started"
      preview={() => preview(application)}
    />
  );
}
