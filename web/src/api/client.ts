import { endedSession, session } from "../state/session";
import type { Api } from "./types";

const TIMEOUT_MS = 35_000;
const LOGIN_PATH = /^\/(session|login)\b/;

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The losses for which the server has refused the request. */
    readonly losses: Api["Consequence"][] = [],
  ) {
    super(message);
  }
}

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

export function describe(problem: Api["Problem"]): string {
  return [problem.detail ?? problem.title, problem.hint].filter(Boolean).join(". Next step: ");
}

export async function send(path: string, init: RequestInit): Promise<Response> {
  const user = session.value;
  const response = await fetch(path, { ...init, cache: "no-store", headers: { ...init.headers, "X-Ring-Dashboard": "1" } }).catch(
    () => {
      const advice =
        init.method && init.method !== "GET" && !LOGIN_PATH.test(path) ? " Check the result before you repeat the action." : "";
      throw new ApiError(0, `The control node does not answer.${advice}`);
    },
  );
  if (response.ok) return response;
  // A late reply must not end a newer session.
  if (response.status === 401 && user === session.value) {
    if (user) endedSession.set(user);
    session.set(null);
  }
  const problem: Api["Problem"] = await response.json().catch(() => ({}));
  throw new ApiError(response.status, describe(problem) || `The reply has the status ${response.status}.`, problem.consequences);
}

/** The losses that the user has accepted for the running action. Only one dialog is open at a time. */
let accepted: Api["Consequence"][] = [];

/** Runs an action whose changes may cause these losses. */
export async function accepting<T>(losses: Api["Consequence"][], action: () => Promise<T>): Promise<T> {
  accepted = losses;
  try {
    return await action();
  } finally {
    accepted = [];
  }
}

export async function request<T>(method: string, path: string, body?: object, cancel?: AbortSignal): Promise<T> {
  const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(cancel ? [cancel] : [])]);
  const response = await send(path, {
    method,
    signal,
    body: JSON.stringify(body),
    headers: {
      ...(body && { "Content-Type": "application/json" }),
      ...(accepted.length > 0 && { "Ring-Accept": accepted.map(({ kind, object }) => `${kind}:${object}`).join(",") }),
    },
  });
  return JSON.parse((await response.text()) || "null");
}
