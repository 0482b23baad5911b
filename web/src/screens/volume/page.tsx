import { useResource } from "../../api/resource";
import type { Api } from "../../api/types";
import { dateTime } from "../../format";
import { fullName } from "../../state/live";
import { useTargets, useVolumes, type Volume, type VolumeName } from "../../state/volumes";
import { Card, Empty, Loaded, Notice, Page, ReadOnly } from "../../ui/layout";
import { Facts, Time } from "../../ui/values";
import { BackUp, Cancel, Move } from "./actions";
import { Backups } from "./backups";
import { nodeCell, sizeCell, usersCell } from "./cells";
import { EndedTransfers, Progress } from "./transfers";

const REFRESH_MS = 2000;

function Summary({ volume }: { volume: Volume }) {
  const { backup, lost, node, problem } = volume;
  return (
    <>
      {lost && (
        <Notice tone="bad" title={`Node ${node} is lost, or lacks the data`} text="Bring the data back, or restore a backup." />
      )}
      {!lost && problem && <Notice tone="bad" title="The data needs attention" text={problem} />}
      {backup?.retention_shortens_at && (
        <Notice
          tone="warn"
          title={`A shorter retention deletes backups from ${dateTime(backup.retention_shortens_at)} on`}
          text="To prevent that, apply the former `keep` again."
        />
      )}
      {backup?.unverified && (
        <Notice
          tone="warn"
          title="ring cannot tell whether the last dump is complete"
          text="Let its script stop at each error, and end it with `echo dump complete >&2`."
        />
      )}
      {backup?.problem && <Notice tone="warn" title="The backups need attention" text={backup.problem} />}
      <div class="columns">
        <Card title="Data">
          <Facts
            values={{ Node: nodeCell(volume), Export: volume.source, Size: sizeCell(volume), "Used by": usersCell(volume) }}
          />
        </Card>
        {volume.driver === "local" && (
          <Card title="Backup status">
            <Facts
              values={{
                "Last backup": <Time value={backup?.last_success_at} absent="Never" />,
                Target: backup?.target ?? "–",
                Schedule: backup?.schedule ? <code>{backup.schedule}</code> : "–",
              }}
            />
          </Card>
        )}
      </div>
    </>
  );
}

const NotFound = () => (
  <Card>
    <Empty icon="search" title="Volume not found">
      The backups of a deleted volume can still be restored. <a href="#/volumes">Show all volumes</a>.
    </Empty>
  </Card>
);

export function VolumePage(names: VolumeName) {
  const { namespace, name } = names;
  const volumes = useVolumes({ namespace }, REFRESH_MS);
  const transfers = useResource<Api["Transfer"][]>(`/volumes/transfers?${new URLSearchParams({ namespace })}`, {
    everyMs: REFRESH_MS,
  });
  const targets = useTargets().data?.map((target) => target.name) ?? [];
  const volume = volumes.data?.find((candidate) => fullName(candidate) === fullName(names));
  const own = transfers.data?.filter((transfer) => transfer.volumes.includes(name)) ?? [];
  const running = own.find((transfer) => !transfer.ended_at);
  const ended = own.filter((transfer) => transfer.ended_at);
  const actions = (
    <>
      <ReadOnly without="volumes:write" />
      {volume?.node && !volume.lost && !running && (
        <>
          <BackUp volume={volume} targets={targets} />
          <Move volume={volume} />
        </>
      )}
    </>
  );
  return (
    <Page title={fullName(names)} about="Volume" actions={actions}>
      {running && (
        <Card title="Running transfer" tools={<Cancel volume={names} transfer={running} />}>
          <div class="stack">
            <Progress transfer={running} />
          </div>
        </Card>
      )}
      {own[0]?.phase === "failed" && own[0].kind !== "backup" && (
        <Notice tone="warn" title={`The last ${own[0].kind} failed`} text={own[0].message} />
      )}
      <Loaded from={volumes}>{() => (volume ? <Summary volume={volume} /> : !running && <NotFound />)}</Loaded>
      {volume?.driver !== "nfs" && (
        <>
          <Backups volume={names} targets={targets} watch={ended.find(({ kind }) => kind === "backup")?.id} />
          <Card title="Recent transfers">
            <Loaded from={transfers}>{() => <EndedTransfers transfers={ended} />}</Loaded>
          </Card>
        </>
      )}
    </Page>
  );
}
