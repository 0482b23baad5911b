import { useMemo, useRef } from "preact/hooks";
import type { Api } from "../../api/types";
import { bytes, capital, duration } from "../../format";
import type { Health } from "../../state/health";
import { shortBackupId, volumeLink } from "../../state/volumes";
import { Empty } from "../../ui/layout";
import { Table } from "../../ui/table";
import { Bar, Message, Status, Time } from "../../ui/values";

type Transfer = Api["Transfer"];

const RATE_WINDOW_MS = 30_000;
/** The leader stores the progress in steps, so a shorter period gives a wrong rate. */
const MIN_RATE_WINDOW_MS = 4000;
const PHASES: Record<Transfer["phase"], Health> = {
  queued: { tone: "idle", label: "Queued" },
  copying: { tone: "busy", label: "Copying" },
  stopping: { tone: "busy", label: "Stopping instances" },
  final: { tone: "busy", label: "Finishing" },
  succeeded: { tone: "good", label: "Succeeded" },
  failed: { tone: "bad", label: "Failed" },
};

const describe = ({ kind, from, to }: Transfer) => `${capital(kind)}${from && ` from ${from}`} to ${to}`;

/** Bytes per second between recent replies. The age of a transfer is no measure, because it includes the time in the queue. */
function useRate(transfer: Transfer): number | undefined {
  const samples = useRef<(Transfer & { time: number })[]>([]);
  return useMemo(() => {
    const time = performance.now();
    // A new leader repeats a backup, so its bytes can decrease.
    const recent = samples.current.filter(
      (old) => old.id === transfer.id && old.bytes <= transfer.bytes && time - old.time < RATE_WINDOW_MS,
    );
    samples.current = transfer.phase === "queued" ? [] : [...recent, { ...transfer, time }];
    const [first] = recent;
    return first && time - first.time >= MIN_RATE_WINDOW_MS
      ? (1000 * (transfer.bytes - first.bytes)) / (time - first.time)
      : undefined;
  }, [transfer]);
}

export function Progress({ transfer }: { transfer: Transfer }) {
  const rate = useRate(transfer);
  const left = transfer.total_bytes - transfer.bytes;
  const figures = [
    left > 0 ? `${bytes(transfer.bytes)} of ${bytes(transfer.total_bytes)}` : bytes(transfer.bytes),
    rate !== undefined && `${bytes(rate)}/s`,
    rate && left > 0 && `${duration(1000 * Math.ceil(left / rate))} left`,
  ];
  return (
    <div class="progress">
      <span class="inline">
        {describe(transfer)}
        <Status {...PHASES[transfer.phase]} />
      </span>
      <Bar value={transfer.bytes} total={transfer.total_bytes} />
      <small>{figures.filter(Boolean).join(" · ")}</small>
      <Message text={transfer.message} />
    </div>
  );
}

function resultCell({ phase, message, namespace, kept_as }: Transfer) {
  return (
    <>
      <Status {...PHASES[phase]} />
      <Message text={message} />
      {kept_as && (
        <p class="message">
          The former data is in <a href={volumeLink({ namespace, name: kept_as })}>{kept_as}</a>.
        </p>
      )}
    </>
  );
}

export function EndedTransfers({ transfers }: { transfers: Transfer[] }) {
  return (
    <Table
      rows={transfers}
      id={({ id }) => id}
      size={10}
      minor={["Backup", "Duration"]}
      empty={
        <Empty icon="traffic" title="No recent transfers">
          The results of backups, restores, moves and imports appear here.
        </Empty>
      }
      columns={{
        Transfer: describe,
        Result: resultCell,
        Backup: ({ backup }) => (backup ? <code>{shortBackupId(backup)}</code> : "–"),
        // An import does not report its size.
        Copied: (transfer) => (transfer.kind === "import" && !transfer.bytes ? "–" : bytes(transfer.bytes)),
        Duration: ({ created_at, ended_at }) => ended_at && duration(Date.parse(ended_at) - Date.parse(created_at)),
        Ended: ({ ended_at }) => <Time value={ended_at} />,
      }}
    />
  );
}
