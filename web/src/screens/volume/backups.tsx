import { useState } from "preact/hooks";
import { useResource } from "../../api/resource";
import type { Api } from "../../api/types";
import { bytes, dateTime } from "../../format";
import { fullName } from "../../state/live";
import { useParameter } from "../../state/route";
import { shortBackupId, type VolumeName } from "../../state/volumes";
import { Select } from "../../ui/filters";
import { Card, Empty, Loaded } from "../../ui/layout";
import { Table } from "../../ui/table";
import { Time } from "../../ui/values";
import { Restore } from "./actions";

/** A change of `watch` reads the target again. */
export function Backups({ volume, targets, watch }: { volume: VolumeName; targets: string[]; watch: unknown }) {
  const [shown, setShown] = useState(false);
  const target = useParameter("target");
  const query = new URLSearchParams(target ? { target } : {});
  const backups = useResource<Api["Backup"][]>(shown && `/backups/${fullName(volume)}?${query}`, { watch });
  const tools = (
    <>
      {targets.length > 1 && <Select name="target" label="Backup target" all="All targets" options={targets} />}
      <button type="button" aria-expanded={shown} onClick={() => setShown(!shown)}>
        {shown ? "Hide" : "Show"} backups
      </button>
    </>
  );
  return (
    <Card title="Backups" tools={tools}>
      {shown ? (
        <Loaded from={backups}>
          {(rows) => (
            <Table
              rows={rows.toReversed()}
              id={({ id }) => id}
              size={10}
              minor={["Target"]}
              empty={
                <Empty icon="volumes" title="No backups in this target">
                  Add <code>backup</code> to the mount of the volume for regular backups.
                </Empty>
              }
              columns={{
                Time: ({ created_at }) => dateTime(created_at),
                Age: ({ created_at }) => <Time value={created_at} />,
                Backup: ({ id }) => <code>{shortBackupId(id)}</code>,
                Size: ({ size_bytes }) => bytes(size_bytes),
                Mode: ({ mode }) => mode ?? "–",
                Data: ({ earlier, doubtful }) =>
                  doubtful ? "Doubtful: much smaller than the last dump" : earlier ? "Earlier" : "Current",
                Target: (backup) => backup.target,
                Actions: (backup) => <Restore volume={volume} backup={backup} />,
              }}
            />
          )}
        </Loaded>
      ) : (
        <p class="stack muted">Show the backups to restore one. A node reads them from the target, which can take 20 seconds.</p>
      )}
    </Card>
  );
}
