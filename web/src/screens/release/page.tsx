import { useResource } from "../../api/resource";
import type { Api } from "../../api/types";
import { capital, shortDigest } from "../../format";
import { statusHealth } from "../../state/health";
import { fullName, linkTo, live } from "../../state/live";
import { type Release, releaseLink } from "../../state/releases";
import { useParameter } from "../../state/route";
import { useStore } from "../../state/store";
import { Select } from "../../ui/filters";
import { Card, Empty, Loaded, Notice, Page, ReadOnly } from "../../ui/layout";
import { Table } from "../../ui/table";
import { Message, Status } from "../../ui/values";
import { CanaryCard, canPromote, useCanaries } from "../canary";
import { statusCell } from "../deployments";
import { AbortAction, PromoteAction, RollbackAction } from "./actions";
import { ReleaseChanges } from "./changes";
import { RELEASE_COLUMNS } from "./list";

function History({ newest, history, selected }: { newest: Release; history: Release[]; selected: Release }) {
  return (
    <Card title="History">
      <Table
        rows={history}
        id={({ number }) => number}
        columns={{
          Release: (release) => (
            <a href={`${releaseLink(release)}?to=${release.number}`} aria-current={release === selected || undefined}>
              Release {release.number}
            </a>
          ),
          ...RELEASE_COLUMNS,
          Actions: (release) =>
            release !== newest &&
            release.status === "succeeded" && <RollbackAction newest={newest} history={history} to={release.number} />,
        }}
      />
    </Card>
  );
}

function Differences({ release, history }: { release: Release; history: Release[] }) {
  const from = useParameter("from");
  const query = new URLSearchParams({ to: String(release.number), ...(from && { from }) });
  // A release gets its digests when its instances start.
  const watch = release.members?.map((member) => member.image_digest).join();
  const diff = useResource<Api["ReleaseDiff"]>(`/releases/${fullName(release)}/diff?${query}`, { watch });
  const others = history.filter((other) => other !== release).map(({ number }) => String(number));
  return (
    <Card
      title={`Differences of release ${release.number}`}
      tools={
        others.length > 0 && (
          <Select
            name="from"
            label="Compare with"
            all="From the release before"
            options={others}
            text={(number) => `From release ${number}`}
          />
        )
      }
    >
      <Loaded from={diff}>
        {({ from, to, changes }) => (
          <div class="stack">
            <small>{from ? `From release ${from} to release ${to}` : "The history has no earlier release."}</small>
            <ReleaseChanges changes={changes} />
          </div>
        )}
      </Loaded>
    </Card>
  );
}

function Members({ release }: { release: Release }) {
  const { rows, applications } = useStore(live);
  const { namespace, members = [], configs = [] } = release;
  // A restart gives the member another id.
  const version = ({ id, name }: Api["ReleaseMember"]) =>
    applications.find((row) => row.id === id) ??
    rows.find((row) => row.id === id) ??
    (id ? applications.find((row) => row.namespace === namespace && row.name === name) : undefined);
  return (
    <Card title={`Contents of release ${release.number}`}>
      <Table
        rows={members}
        id={({ name }) => name}
        size={10}
        columns={{
          Deployment: ({ name, id, kind, image, image_digest }) => (
            <>
              <a class="name" href={linkTo({ namespace, name, id: rows.find((row) => row.id === id)?.id })}>
                {name}
              </a>{" "}
              <small>{capital(kind)}</small>
              <Message text={image && `\`${shortDigest(image)}\``} />
              <Message text={image_digest && `\`${shortDigest(image_digest)}\``} />
            </>
          ),
          "Status now": (member) => {
            const row = version(member);
            return row ? statusCell(row) : <Status tone="idle" label={member.id ? "No longer exists" : "Not run"} />;
          },
        }}
      />
      {configs.length > 0 && <p class="card-foot">Configs: {configs.join(", ")}</p>}
    </Card>
  );
}

function Content({ newest, history, error }: { newest: Release; history: Release[]; error?: string }) {
  const isRunning = newest.status === "progressing";
  const all = useCanaries(newest.namespace);
  const canaries = all.data?.filter(({ release }) => release === newest.name) ?? [];
  const undecided = canaries.filter(({ phase }) => phase !== "promoted");
  const to = Number(useParameter("to"));
  const selected = history.find(({ number }) => number === to) ?? newest;
  const problem = error ?? all.error;
  return (
    <Page
      title={newest.name}
      status={<Status {...statusHealth(newest.status)} />}
      about={`Release ${newest.number} in ${newest.namespace}${newest.on_failure === "rollback" ? " · a failure starts a rollback" : ""}`}
      actions={
        <>
          <ReadOnly without="deployments:write" />
          {isRunning && <AbortAction newest={newest} history={history} />}
          {isRunning && undecided.length > 0 && undecided.every(canPromote) && (
            <PromoteAction newest={newest} canaries={undecided} />
          )}
          {!isRunning && history.length > 1 && <RollbackAction newest={newest} history={history} />}
        </>
      }
    >
      {problem && <Notice tone="warn" title="This data may be outdated" text={problem} />}
      {canaries.map((canary) => (
        <CanaryCard key={canary.name} canary={canary} title={`Canary of ${canary.name}`} />
      ))}
      <History newest={newest} history={history} selected={selected} />
      <div class="columns">
        <Differences release={selected} history={history} />
        <Members release={selected} />
      </div>
    </Page>
  );
}

export function ReleasePage({ namespace, name }: { namespace: string; name: string }) {
  const query = new URLSearchParams({ namespace, name });
  const releases = useResource<Release[]>(`/releases?${query}`, { watch: useStore(live).rows, pauseMs: 1000, everyMs: 3000 });
  const history = releases.data?.toSorted((a, b) => b.number - a.number) ?? [];
  const [newest] = history;
  if (newest) return <Content newest={newest} history={history} error={releases.error} />;
  return (
    <Page title={name}>
      <Card>
        <Loaded from={releases}>
          {() => (
            <Empty icon="search" title="Release not found">
              The history has ended, or you have no access to its namespace. <a href="#/releases">Show all releases</a>.
            </Empty>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
