import { useEffect, useState } from "preact/hooks";
import { useResource } from "../api/resource";
import type { Api } from "../api/types";
import { count, number, shortId } from "../format";
import { live } from "../state/live";
import { route, setParameter } from "../state/route";
import { can } from "../state/session";
import { useStore } from "../state/store";
import { Card, Empty, Loading, Notice } from "../ui/layout";
import { Status } from "../ui/values";
import { downloadLines, Lines } from "./deployment/lines";
import { type Result, useSearch } from "./deployment/log-search-stream";

const HOUR_MS = 3_600_000;
const PERIODS = { "Any time": "", "1 hour": "1", "24 hours": "24", "7 days": "168" };
const FIELDS = ["namespace", "deployment", "q", "regex", "hours", "until"];
const MAX_REASONS = 5;

/** The request for the parameters of the URL. Plain text ignores case, as in the live view. */
function searchPath(parameters: URLSearchParams): string | undefined {
  const { namespace, deployment, q, regex, hours, until } = Object.fromEntries(parameters);
  if (!namespace) return;
  const query = new URLSearchParams({ all: "true" });
  for (const name of deployment?.split(/[ ,]+/).filter(Boolean) ?? []) query.append("deployment", name);
  if (q) query.set("grep", regex ? q : `(?i)${q.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&")}`);
  const end = new Date(until ?? Date.now());
  const start = new Date(end.getTime() - Number(hours) * HOUR_MS);
  // An invalid time has no JSON form. The control node then rejects the parameter by its name.
  if (until) query.set("until", end.toJSON() ?? until);
  if (hours) query.set("since", start.toJSON() ?? hours);
  return `/namespaces/${encodeURIComponent(namespace)}/logs?${query}`;
}

function Gaps({ gaps, title }: { gaps: Api["LogSearchGap"][]; title: string }) {
  if (!gaps.length) return null;
  const nodes = [...new Set(gaps.map(({ node }) => node))].sort();
  const reasons = gaps.map(
    ({ node, instance, reason }) => `${node}${instance ? `, instance ${shortId(instance)}` : ""}: ${reason}`,
  );
  const more = reasons.length > MAX_REASONS ? [`${number(reasons.length - MAX_REASONS)} more`] : [];
  return (
    <Notice tone="warn" title={`${title} ${nodes.join(", ")}`} text={[...reasons.slice(0, MAX_REASONS), ...more].join("; ")} />
  );
}

function Outcome({ result: { state, end, lines } }: { result: Result }) {
  if (state === "searching") return <Loading />;
  if (!end?.complete)
    return (
      <Empty icon="search" title="No lines received">
        The search is incomplete, so matching lines can still exist.
      </Empty>
    );
  return (
    !lines.length && (
      <Empty icon="search" title={end.instances ? "No line matches" : "No output found"}>
        {end.instances
          ? `ring has searched the output of ${count(end.instances, "instance")}.`
          : "No node has output of these deployments in this period. Check their names."}
      </Empty>
    )
  );
}

function Results({ path, name, text }: { path: string; name: string; text: string }) {
  const result = useSearch(path);
  const { lines, gaps, state, end, error } = result;
  if (state === "refused") return <Notice tone="bad" title="The search did not start" text={error} />;
  return (
    <Card>
      {state === "interrupted" && <Notice tone="warn" title="The search was interrupted. Start it again." text={error} />}
      {state === "full" && (
        <Notice
          tone="warn"
          title={`The search stopped after the oldest ${count(lines.length, "line")}`}
          text="Select a shorter period or a more exact text, or use `ring logs --all`."
        />
      )}
      <Gaps gaps={gaps.filter((gap) => !gap.permanent)} title="The result is incomplete: it lacks output of" />
      <Gaps gaps={gaps.filter((gap) => gap.permanent)} title="Some output no longer exists on" />
      {lines.length ? <Lines lines={lines} query={text} /> : <Outcome result={result} />}
      <div class="card-foot">
        <span class="inline" role="status">
          {state === "searching" ? (
            <Status tone="busy" label="Searching" />
          ) : end?.complete ? (
            <Status tone="good" label="Complete" />
          ) : (
            <Status tone="warn" label="Incomplete" />
          )}
          {count(lines.length, "line")}
          {end && ` from ${count(end.instances, "searched instance")}`}
        </span>
        <button type="button" disabled={!lines.length} onClick={() => downloadLines(name, lines)}>
          Download
        </button>
      </div>
    </Card>
  );
}

function Form({ query, onSearch }: { query: URLSearchParams; onSearch(): void }) {
  const listed = useResource<Api["Namespace"][]>(can("namespaces:read") && "/namespaces").data?.map(({ name }) => name) ?? [];
  const used = useStore(live).applications.map((row) => row.namespace);
  const value = (name: string) => query.get(name) ?? "";
  const namespaces = [...new Set([value("namespace"), ...used, ...listed].filter(Boolean))];
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.target as HTMLFormElement);
    for (const name of FIELDS) setParameter(name, String(form.get(name) ?? ""));
    onSearch();
  };
  return (
    <form class="card query" onSubmit={submit}>
      <label>
        Namespace
        <select name="namespace" required>
          {namespaces.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      <label>
        Deployments
        <input name="deployment" placeholder="All, also deleted" defaultValue={value("deployment")} />
      </label>
      <label>
        Period
        <select name="hours">
          {Object.entries(PERIODS).map(([label, hours]) => (
            <option key={label} value={hours} selected={hours === value("hours")}>
              {label}
            </option>
          ))}
        </select>
      </label>
      <label>
        Before
        <input name="until" type="datetime-local" defaultValue={value("until")} />
      </label>
      <label class="text">
        Text
        <input name="q" type="search" aria-keyshortcuts="/" defaultValue={value("q")} />
      </label>
      <label class="option">
        <input name="regex" type="checkbox" defaultChecked={query.has("regex")} />
        Regular expression
      </label>
      <button type="submit" class="primary">
        Search
      </button>
    </form>
  );
}

/** Each search reads the archives of all nodes, so it starts only with the button, or with a text in the URL. */
function Search() {
  const next = (round: number) => ({ round, query: route.value.query, path: searchPath(route.value.query) });
  const [{ round, query, path }, setSearch] = useState(() => next(0));
  return (
    <>
      <Form query={query} onSearch={() => setSearch(next(round + 1))} />
      {path && (round > 0 || query.has("q")) ? (
        <Results
          key={round}
          path={path}
          name={query.get("namespace") ?? ""}
          text={query.has("regex") ? "" : (query.get("q") ?? "").toLowerCase()}
        />
      ) : (
        <Card>
          <Empty icon="search" title="Search current and old output">
            The nodes keep the output of removed instances, so a search also finds lines of earlier versions.
          </Empty>
        </Card>
      )}
    </>
  );
}

/** A link resets the form. The form itself changes the URL without this event, and so keeps the focus. */
export function LogSearch() {
  const [visit, setVisit] = useState(0);
  useEffect(() => {
    const reset = () => setVisit((last) => last + 1);
    addEventListener("hashchange", reset);
    return () => removeEventListener("hashchange", reset);
  }, []);
  return <Search key={visit} />;
}
