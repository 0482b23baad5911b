import { useResource } from "../api/resource";
import type { Api } from "../api/types";
import { capital, clock, count, number, words } from "../format";
import { live } from "../state/live";
import { useStore } from "../state/store";
import { type Problem, pageOf, pageOfProblem, toneOf } from "../state/subjects";
import { Icon } from "../ui/icon";
import { Card, Empty, Loaded, Loading, Notice } from "../ui/layout";
import { Paged } from "../ui/table";
import { Message, Time } from "../ui/values";

const MAX_UNGROUPED = 3;
const DAY_MS = 86_400_000;
const EVENT_ROWS = 8;

export function useProblems(namespace?: string) {
  const path = namespace ? `/problems?namespace=${namespace}` : "/problems";
  return useResource<Problem[]>(path, { watch: useStore(live), pauseMs: 1000, everyMs: 5000 });
}

const title = ({ kind, title }: Api["Subject"]) => (kind === "deployment" ? title : capital(title));
/** A bare command appears as code. */
const nextStep = ({ next_step }: Problem) => `Next: ${next_step.startsWith("ring ") ? `\`${next_step}\`` : next_step}`;

function Severity({ problem }: { problem: Problem }) {
  return (
    <span class={`emblem ${toneOf(problem)}`} role="img" aria-label={problem.critical ? "Error" : "Warning"}>
      <Icon name={toneOf(problem)} />
    </span>
  );
}

function Entry({ problem }: { problem: Problem }) {
  const [link, action] = pageOfProblem(problem, useStore(live).rows);
  const { release, silenced_until } = problem;
  return (
    <a class="problem" href={link}>
      <Severity problem={problem} />
      <div>
        <strong>{title(problem.subject)}</strong> {problem.summary}.<Message text={problem.cause} />
        <Message text={release && `After release ${release.number} of ${release.name}`} />
        <Message text={silenced_until && `Silenced until ${clock(silenced_until)}`} />
        <Message text={nextStep(problem)} />
      </div>
      {problem.since && <Time value={problem.since} />}
      <span class="cause">
        {action}
        <Icon name="next" />
      </span>
    </a>
  );
}

function Group({ problems }: { problems: Problem[] }) {
  const [first] = problems;
  const list = (
    <Paged items={problems} size={10}>
      {(page) => page.map((problem) => <Entry key={problem.subject.title + problem.summary} problem={problem} />)}
    </Paged>
  );
  if (!first || problems.length <= MAX_UNGROUPED) return list;
  return (
    <details>
      <summary class="problem">
        <Severity problem={first} />
        <div>
          <strong>{number(problems.length)}</strong> problems: {words(first.kind).toLowerCase()}.
          <Message text={`${first.subject.title} and ${count(problems.length - 1, "other")}`} />
        </div>
        <span class="cause">
          Show list
          <Icon name="next" />
        </span>
      </summary>
      {list}
    </details>
  );
}

export function ProblemList() {
  const { data, error } = useProblems();
  const kinds = [...new Set(data?.map((problem) => problem.kind))];
  return (
    <Card title={data?.length ? count(data.length, "problem") : undefined}>
      {error && <Notice tone="warn" title="The list of problems is not current" text={error} />}
      {kinds.map((kind) => (
        <Group key={kind} problems={data?.filter((problem) => problem.kind === kind) ?? []} />
      ))}
      {!data && !error && <Loading />}
      {data?.length === 0 && !error && (
        <Empty icon="good" title="No current problems">
          Failing requests, crashes, failed jobs and backups, and unreachable nodes appear here.
        </Empty>
      )}
    </Card>
  );
}

/** The problems of some subjects, for their own page. */
export function ProblemNotices({ namespace, of }: { namespace?: string; of(problem: Problem): boolean }) {
  const { data } = useProblems(namespace);
  return (
    <>
      {data?.filter(of).map((problem) => (
        <Notice
          key={problem.kind + problem.subject.title + problem.summary}
          tone={toneOf(problem)}
          title={`${title(problem.subject)} ${problem.summary}`}
          text={[problem.cause, nextStep(problem)].filter(Boolean).join(". ")}
        />
      ))}
    </>
  );
}

export function RecentEvents() {
  const events = useResource<Api["TimelineEvent"][]>("/events?limit=100", {
    watch: useStore(live),
    pauseMs: 2000,
    everyMs: 10_000,
  });
  const show = (all: Api["TimelineEvent"][]) => {
    const recent = all.filter((event) => Date.now() - Date.parse(event.last_at) < DAY_MS).reverse();
    if (!recent.length)
      return (
        <Empty icon="now" title="No events">
          Releases, crashes and changes of nodes appear here.
        </Empty>
      );
    return (
      <Paged items={recent} size={EVENT_ROWS}>
        {(page) =>
          page.map((event) => (
            <a key={event.id} class="entry" href={pageOf(event.subject)[0]}>
              <span class={`status ${{ info: "idle", warning: "warn", error: "bad" }[event.level]} bare`} title={event.level}>
                <Icon name={{ info: "idle", warning: "warn", error: "bad" }[event.level] as "idle" | "warn" | "bad"} />
              </span>
              <div>
                <strong>{title(event.subject)}</strong>
                <Message text={event.count > 1 ? `${event.message}, ${number(event.count)} times` : event.message} />
              </div>
              <Time value={event.last_at} />
            </a>
          ))
        }
      </Paged>
    );
  };
  return (
    <Card title="Last 24 hours">
      <Loaded from={events}>{show}</Loaded>
    </Card>
  );
}
