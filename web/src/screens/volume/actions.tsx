import { request } from "../../api/client";
import type { Api } from "../../api/types";
import { bytes, dateTime } from "../../format";
import { fullName, live } from "../../state/live";
import { useStore } from "../../state/store";
import { shortBackupId, type Volume, type VolumeName, volumeLink } from "../../state/volumes";
import { Action } from "../../ui/action";
import { Facts, Time } from "../../ui/values";

/** Omits empty fields, so that the control node uses its defaults. */
const filled = (form: FormData) => Object.fromEntries([...form].filter(([, value]) => value));
const options = (values: string[]) => values.map((value) => <option key={value}>{value}</option>);

export function BackUp({ volume, targets }: { volume: Volume; targets: string[] }) {
  const own = volume.backup?.target;
  return (
    <Action
      label="Back up now"
      subject={fullName(volume)}
      needs="volumes:write"
      effect="ring stores one backup. It deletes no other backup, and does not expire."
      done="Backup started"
      run={(form) => request("POST", `/backups/${fullName(volume)}`, filled(form))}
    >
      {targets.length ? (
        <label>
          Target
          <select name="target">{options([...new Set(own ? [own, ...targets] : targets)])}</select>
        </label>
      ) : (
        <label>
          Target, if the cluster has several
          <input name="target" defaultValue={own} />
        </label>
      )}
      <label>
        Mode
        <select name="mode">
          {volume.backup_mode && <option value="">As in its policy</option>}
          <option value="pause">Pause: freeze the writers briefly</option>
          <option value="live">Live: copy files while they change</option>
        </select>
      </label>
    </Action>
  );
}

export function Move({ volume }: { volume: Volume }) {
  const nodes = useStore(live).nodes.filter((node) => node.status === "ready" && node.schedulable && node.name !== volume.node);
  return (
    <Action
      label="Move"
      subject={fullName(volume)}
      needs="volumes:write"
      effect={`ring copies the data while the service runs, and stops it for the last changes. Volumes that are mounted together move together. After a failure, the service continues on ${volume.node}.`}
      done="Move started"
      run={(form) => request("POST", `/volumes/${volume.id}/move`, filled(form))}
    >
      <label>
        Destination
        <select name="node">
          <option value="">Any suitable node</option>
          {options(nodes.map(({ name }) => name))}
        </select>
      </label>
      <label>
        Longest downtime, such as 30s or 2m
        <input name="max_downtime" defaultValue="2m" required />
      </label>
    </Action>
  );
}

export function Restore({ volume, backup }: { volume: VolumeName; backup: Api["Backup"] }) {
  const isDump = backup.mode === "dump";
  async function restore(form: FormData) {
    const [body, start] = [filled(form), location.hash];
    // The control node would replace the volume and stop its service.
    if (body.to === volume.name) throw new Error(`A new volume needs another name than ${volume.name}.`);
    await request("POST", `/backups/${fullName(volume)}/restore`, { ...body, backup: backup.id, target: backup.target });
    if (location.hash !== start) return;
    // The progress is at the top of the screen of the volume that receives the data.
    if (body.to) location.hash = volumeLink({ ...volume, name: String(body.to) });
    else scrollTo(0, 0);
  }
  return (
    <Action
      label="Restore"
      subject={`backup ${shortBackupId(backup.id)} of ${fullName(volume)}`}
      needs="volumes:write"
      danger={!isDump}
      effect={
        isDump
          ? "This backup is a dump, so it needs a new volume. Load the file “dump” of that volume with your program. The service and its data stay unchanged."
          : "The service stops briefly, and starts again with the data of this backup. The current data stays in a volume with another name. A restore into a new volume leaves the service unchanged."
      }
      done="Restore started"
      run={restore}
    >
      <Facts
        values={{
          Time: (
            <>
              {dateTime(backup.created_at)} (<Time value={backup.created_at} />)
            </>
          ),
          Size: bytes(backup.size_bytes),
          Target: backup.target,
        }}
      />
      <label>
        Name of a new volume{!isDump && " (optional)"}
        <input name="to" required={isDump} autocapitalize="off" />
      </label>
    </Action>
  );
}

export function Cancel({ volume, transfer }: { volume: VolumeName; transfer: Api["Transfer"] }) {
  return (
    <Action
      label={`Cancel ${transfer.kind}`}
      dismiss="Keep running"
      subject={fullName(volume)}
      needs="volumes:write"
      danger
      effect="The transfer ends as failed. Its volumes stay unchanged, and stopped instances start again."
      done="Transfer cancelled"
      run={() => request("POST", `/volumes/transfers/${transfer.id}/cancel`)}
    />
  );
}
