import type { Api } from "../../api/types";
import { capital } from "../../format";
import type { Health } from "../../state/health";
import { Changes } from "../../ui/changes";
import { Message, Status } from "../../ui/values";

const EFFECTS: Record<Api["ReleaseEffect"], Health & { text?: string }> = {
  added: { tone: "good", label: "Added" },
  changed: { tone: "busy", label: "Changed" },
  removed: { tone: "bad", label: "Removed" },
  kept: { tone: "idle", label: "Kept", text: "The target lacks it, but it stays." },
  skipped: { tone: "idle", label: "Skipped", text: "A rollback runs no job." },
};

export function ReleaseChanges({ changes }: { changes: Api["ReleaseChange"][] }) {
  if (!changes.length) return <p class="muted">No deployment or config differs.</p>;
  return (
    <>
      {changes.map(({ object, name, effect, fields = [], warnings = [] }) => (
        <div key={object + name} class="change">
          <div class="inline">
            <strong>
              {capital(object)} {name}
            </strong>
            <Status {...EFFECTS[effect]} />
          </div>
          {(warnings.length ? warnings : [EFFECTS[effect].text]).map((text) => (
            <Message key={text} text={text} />
          ))}
          <Changes changes={fields} />
        </div>
      ))}
    </>
  );
}
