import type { Api } from "../../api/types";
import { capital, shortId, words } from "../../format";
import { Icon } from "../../ui/icon";
import { Paged } from "../../ui/table";
import { Message, Time } from "../../ui/values";

type Event = Api["DeploymentEvent"];

const TONES = { info: "idle", warning: "warn", error: "bad" } as const;
const IDS = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g;
/** The kinds whose messages name other versions of the deployment. */
const ABOUT_VERSIONS = /^(rollout_|canary_|deleting|restart_requested)/;

/** The state stores the messages with ids, and with the words of their kind. */
function describe({ kind, message, instance, node }: Event, details: Api["Deployment"]): [title: string, text: string] {
  const name = (id: string) => {
    if (id === details.id) return "this version";
    if (id === details.parent_id || kind === "restart_requested") return "the previous version";
    return ABOUT_VERSIONS.test(kind) ? "a newer version" : shortId(id);
  };
  const text = message.replace(IDS, name).replace(" -> ", " → ");
  if (kind === "created") return [`${capital(details.kind)} created`, ""];
  if (kind === "status_changed") {
    const [change = "", ...cause] = text.split(": ");
    return [words(change), cause.join(": ")];
  }
  if (!instance) return text.includes(kind.split("_").at(-1) ?? "") ? [capital(text), ""] : [words(kind), text];
  const place = node && !text.includes(node) ? ` on ${node}` : "";
  if (!kind.startsWith("instance_")) return [`${words(kind)}: instance ${shortId(instance)}${place}`, text];
  const state = kind.slice("instance_".length);
  const subject = `Instance ${shortId(instance)}`;
  return text.startsWith(state) ? [`${subject} ${text}${place}`, ""] : [`${subject} ${state}${place}`, text];
}

export function Events({ events, details }: { events: Event[]; details: Api["Deployment"] }) {
  return (
    <Paged items={events.toReversed()} size={8}>
      {(page) =>
        page.map((event) => {
          const { id, level = "info", timestamp } = event;
          const [title, text] = describe(event, details);
          return (
            <div key={id} class="entry">
              <span class={`mark ${TONES[level]}`} role="img" aria-label={level}>
                <Icon name={level === "info" ? "info" : TONES[level]} />
              </span>
              <div>
                {title}
                <Message text={text} />
              </div>
              <Time value={timestamp} />
            </div>
          );
        })
      }
    </Paged>
  );
}
