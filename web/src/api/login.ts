import { route, setParameter, withParameter } from "../state/route";
import { session } from "../state/session";
import { Store } from "../state/store";
import { ApiError, messageOf, request } from "./client";
import type { Session } from "./types";

const REFRESH_MS = 60_000;
const RETRY_MS = 1000;
const PROBE_MS = 3000;

export const sessionError = new Store("");

export async function logIn(credentials: object) {
  session.set(await request<Session>("POST", "/session", credentials));
}

export async function logOut() {
  await request("DELETE", "/session");
  session.set(null);
}

/** Opens the session and keeps its ticket valid. An election can delay the exchange of a ticket. */
export function maintainSession() {
  let ticket = route.value.query.get("ticket");
  if (ticket) setParameter("ticket", "");
  async function refresh() {
    let delay = REFRESH_MS;
    try {
      const before = session.value;
      if (ticket) await logIn({ ticket });
      else if (before !== null) {
        const current = await request<Session>("GET", "/session?consistency=stale");
        if (session.value === before) session.set(current);
      }
      ticket = null;
    } catch (error) {
      if (error instanceof ApiError && [400, 401, 403, 422].includes(error.status)) ticket = null;
      sessionError.set(messageOf(error));
      delay = RETRY_MS;
    }
    setTimeout(refresh, delay);
  }
  void refresh();
}

async function probe(origin: string): Promise<string> {
  await fetch(`${origin}/healthz`, {
    mode: "no-cors",
    credentials: "omit",
    cache: "no-store",
    signal: AbortSignal.timeout(PROBE_MS),
  });
  return origin;
}

/** Opens the current screen on the first other control node that answers, if this one is isolated or silent. */
export async function failOver(isolated: boolean, stillNeeded: () => boolean) {
  if (!isolated && (await probe(location.origin).catch(() => null))) return;
  const peers = session.value?.peers?.filter((peer) => peer.url !== location.origin) ?? [];
  const origin = await Promise.any(peers.map((peer) => probe(peer.url))).catch(() => null);
  if (origin && stillNeeded()) location.replace(`${origin}/ui/${withParameter("ticket", session.value?.ticket ?? "")}`);
}
