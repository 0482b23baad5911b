import { compare, fullName } from "../../state/live";
import { can } from "../../state/session";
import { useTargets, useVolumes, type Volume, volumeLink } from "../../state/volumes";
import { Search } from "../../ui/filters";
import { Card, Empty, Loaded, Needs, Page } from "../../ui/layout";
import { Table } from "../../ui/table";
import { Message, Status } from "../../ui/values";
import { LastBackup, nodeCell, sizeCell, usersCell } from "./cells";
import { Progress } from "./transfers";

const REFRESH_MS = 5000;
const priority = ({ lost, problem, backup, transfer }: Volume) => (lost || problem ? 0 : backup?.problem ? 1 : transfer ? 2 : 3);

function VolumeTable() {
  return (
    <Card>
      <Loaded from={useVolumes({}, REFRESH_MS)}>
        {(volumes) => (
          <Table
            rows={volumes.toSorted((a, b) => priority(a) - priority(b) || compare(fullName(a), fullName(b)))}
            id={fullName}
            text={(volume) => [fullName(volume), volume.node, volume.used_by].join(" ")}
            empty={
              <Empty
                icon="volumes"
                title="No volumes yet"
                command="volumes: [{ type: volume, source: data, destination: /data }]"
              >
                Add this field to a deployment to keep its files through restarts and updates.
              </Empty>
            }
            columns={{
              Name: (volume) => (
                <a class="name" href={volumeLink(volume)}>
                  <span>{volume.namespace}/</span>
                  {volume.name}
                </a>
              ),
              Node: nodeCell,
              Size: sizeCell,
              "Used by": usersCell,
              "Last backup": ({ driver, backup }) => (driver === "nfs" ? "–" : <LastBackup status={backup} />),
              Transfer: ({ transfer }) => transfer && <Progress transfer={transfer} />,
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Targets() {
  return (
    <Card title="Backup targets">
      <Loaded from={useTargets()}>
        {(targets) => (
          <Table
            rows={targets}
            id={({ name }) => name}
            empty={
              <Empty icon="releases" title="No backup targets yet" command="ring backup target create nas --path /mnt/backups">
                A target is a folder or a bucket for backups of volumes and snapshots of the cluster.
              </Empty>
            }
            columns={{
              Name: ({ name, suspended }) => (
                <>
                  <span class="name">{name}</span> {suspended && <Status tone="warn" label="Suspended" />}
                  {suspended && <Message text={`Allow writes with \`ring backup target resume ${name}\``} />}
                </>
              ),
              Location: ({ location }) => <code>{location}</code>,
              "Snapshot schedule": ({ snapshots }) => (snapshots?.schedule ? <code>{snapshots.schedule}</code> : "–"),
              "Last cluster snapshot": ({ snapshots, snapshot_pending }) => (
                <>
                  <LastBackup status={snapshots} />
                  {snapshot_pending && <Status tone="busy" label="Snapshot requested" />}
                </>
              ),
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function Volumes() {
  return (
    <Page
      title="Volumes"
      about="Select a volume to back it up, restore it or move it."
      actions={can("volumes:read") && <Search label="Search volumes" />}
    >
      <Needs permission="volumes:read">
        <VolumeTable />
      </Needs>
      {can("cluster:read") && <Targets />}
    </Page>
  );
}
