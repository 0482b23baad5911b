import type { ComponentChildren } from "preact";
import { request } from "../api/client";
import { useResource } from "../api/resource";
import type { Api } from "../api/types";
import { count, number, percent } from "../format";
import type { Health } from "../state/health";
import { fullName, linkTo } from "../state/live";
import { Action } from "../ui/action";
import { Card, Notice } from "../ui/layout";
import { Message, Stat, Status, Time } from "../ui/values";

type Canary = Api["Canary"];

const PHASES: Record<Canary["phase"], Health> = {
  starting: { tone: "busy", label: "Starting" },
  observing: { tone: "busy", label: "Observing" },
  awaiting_promotion: { tone: "warn", label: "Waits for promotion" },
  promoted: { tone: "good", label: "Promoted" },
};

export const canPromote = ({ phase }: Canary) => phase === "observing" || phase === "awaiting_promotion";

/** The counts are not part of the state, so the overview stream does not announce their changes. */
export const useCanaries = (namespace: string | false) =>
  useResource<Canary[]>(namespace && `/canaries?namespace=${encodeURIComponent(namespace)}`, { everyMs: 2000 });

function Version({ canary, side }: { canary: Canary; side: "canary" | "previous" }) {
  const { id, image, ready, replicas, requests, errors } = canary[side];
  const share = side === "canary" ? canary.weight : 100 - canary.weight;
  return (
    <Stat label={side === "canary" ? "New version" : "Old version"} value={requests ? percent(errors / requests) : "–"}>
      {requests
        ? `errors: ${number(errors)} of ${count(requests, "request")}`
        : canary.observed_since
          ? "no requests"
          : "no counts"}
      <span class="message">
        {ready} of {replicas} ready{canary.phase !== "promoted" && ` · ${share}% of the clients`} ·{" "}
        <a href={linkTo({ ...canary, id }, "logs")}>Output of the {side === "canary" ? "new" : "old"} version</a>
      </span>
      <Message text={image && `\`${image}\``} />
    </Stat>
  );
}

function NextStep({ canary: { phase, until, max_error_rate } }: { canary: Canary }) {
  const end = until && <Time value={until} />;
  if (phase === "promoted") return <span>The old instances still run.{end && <> They stop {end}.</>}</span>;
  return (
    <span>
      ring aborts the canary if its error rate exceeds that of the old version by more than {max_error_rate}.
      {end && <> The observation ends {end}.</>}
    </span>
  );
}

export function CanaryCard({ canary, title, children }: { canary: Canary; title: string; children?: ComponentChildren }) {
  const silent = canary.silent_nodes ?? [];
  return (
    <Card title={title} tools={<Status {...PHASES[canary.phase]} />}>
      {silent.length > 0 && (
        <Notice
          tone="warn"
          title={`The counts of ${silent.join(", ")} are missing`}
          text="The error rates lack the requests of these ingress nodes. An automatic promotion waits for them."
        />
      )}
      <div class="stats versions">
        <Version canary={canary} side="canary" />
        <Version canary={canary} side="previous" />
      </div>
      <div class="card-foot">
        <NextStep canary={canary} />
        {children}
      </div>
    </Card>
  );
}

export function CanaryActions({ canary }: { canary: Canary }) {
  const common = { subject: fullName(canary), needs: "deployments:write" } as const;
  const post = (action: string) => request("POST", `/deployments/${canary.canary.id}/${action}`);
  const scope = canary.release ? ` The other deployments of the release ${canary.release} do not change.` : "";
  return (
    <>
      <Action
        {...common}
        label="Abort"
        danger
        effect={`The old version gets all requests, and the new instances stop.${scope}`}
        done="Canary aborted"
        run={() => post("rollback")}
      />
      {canPromote(canary) && (
        <Action
          {...common}
          label="Promote"
          effect={`The observation ends, and the new version replaces the old one.${scope}`}
          done="Canary promoted"
          run={() => post("promote")}
        />
      )}
    </>
  );
}
