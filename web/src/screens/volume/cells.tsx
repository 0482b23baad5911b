import type { Api } from "../../api/types";
import { bytes } from "../../format";
import { linkTo } from "../../state/live";
import type { Volume } from "../../state/volumes";
import { Message, Status, Time } from "../../ui/values";

export const sizeCell = ({ size_bytes }: Volume) => (typeof size_bytes === "number" ? bytes(size_bytes) : "–");

export function nodeCell({ node, lost, outdated, driver }: Volume) {
  if (!node) return <span class="muted">{driver === "nfs" ? "NFS" : "Not placed"}</span>;
  return (
    <span class="inline">
      <a href={`#/nodes/${node}`}>{node}</a>
      {(lost || outdated) && <Status tone="bad" label={lost ? "Lost" : "Outdated"} />}
    </span>
  );
}

export function usersCell({ namespace, used_by }: Volume) {
  if (!used_by?.length) return <span class="muted">Unused</span>;
  return (
    <span class="inline">
      {used_by.map((name) => (
        <a key={name} href={linkTo({ namespace, name })}>
          {name}
        </a>
      ))}
    </span>
  );
}

export function LastBackup({ status }: { status?: Api["BackupStatus"] | null }) {
  return (
    <>
      <span class="inline">
        <Time value={status?.last_success_at} absent="Never" />
        {status?.problem && (
          <Status tone="warn" label={status.error ? "Last attempt failed" : status.late ? "Late" : "Blocked"} />
        )}
      </span>
      <Message text={status?.problem} />
    </>
  );
}
