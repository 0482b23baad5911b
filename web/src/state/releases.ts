import type { Api } from "../api/types";
import { fullName } from "./live";

export type Release = Api["Release"];

export const releaseLink = (release: { namespace: string; name: string }) => `#/releases/${fullName(release)}`;

/** The release with the highest number of each name. */
export function newestReleases(releases: Release[]): Release[] {
  const newest = new Map<string, Release>();
  for (const release of releases)
    if (release.number > (newest.get(fullName(release))?.number ?? 0)) newest.set(fullName(release), release);
  return [...newest.values()];
}
