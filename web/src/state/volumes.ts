import { type Resource, useResource } from "../api/resource";
import type { Api } from "../api/types";
import { fullName } from "./live";
import { can } from "./session";

export type VolumeName = Pick<Api["Volume"], "namespace" | "name">;
/** An NFS volume has no status. */
export type Volume = Api["Volume"] & Partial<Api["VolumeStatus"]>;

export const volumeLink = (volume: VolumeName) => `#/volumes/${fullName(volume)}`;
/** restic abbreviates its ids in the same way. */
export const shortBackupId = (id: string) => id.slice(0, 8);

export const useTargets = () =>
  useResource<Api["BackupTarget"][]>(can("cluster:read") && "/cluster/backup-targets", { everyMs: 15_000 });

const byName = (statuses: Api["VolumeStatus"][] = []) => new Map(statuses.map((status) => [fullName(status), status]));

export function useVolumes(filter: { namespace?: string }, everyMs: number): Resource<Volume[]> {
  const query = new URLSearchParams(filter);
  const volumes = useResource<Api["Volume"][]>(`/volumes?${query}`, { everyMs });
  const statuses = useResource<Api["VolumeStatus"][]>(`/volumes/status?${query}`, { everyMs });
  // Sizes need a request to each node, so they load separately and less often.
  query.set("sizes", "true");
  const watch = volumes.data?.map(({ id }) => id).join();
  const sizes = byName(
    useResource<Api["VolumeStatus"][]>(!!watch && `/volumes/status?${query}`, { watch, everyMs: 15_000 }).data,
  );
  const status = byName(statuses.data);
  const join = (volume: Api["Volume"]) => ({
    ...volume,
    ...status.get(fullName(volume)),
    size_bytes: sizes.get(fullName(volume))?.size_bytes,
  });
  return { data: statuses.data && volumes.data?.map(join), error: volumes.error ?? statuses.error };
}
