import { ApiError, send } from "./client";

const RETRY_MS = 1000;

interface Listener {
  /** A longer time without data means that the connection is dead. */
  silenceMs: number;
  onOpen?(): void;
  onEvent(name: string, data: string): void;
  /** The error is null if the server has closed the stream, or if the tab is hidden. */
  onInterrupt(error: unknown): void;
}

async function* readEvents(response: Response, onData: () => void) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  let event = { event: "", data: "", id: "" };
  while (reader) {
    const { value, done } = await reader.read();
    if (done) return;
    onData();
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const field = line.slice(0, line.indexOf(":"));
      if (field === "event" || field === "data" || field === "id") event[field] += line.slice(field.length + 1).trim();
      if (line) continue;
      if (event.data) yield event;
      event = { event: "", data: "", id: "" };
    }
  }
}

/** Yields the data of the unnamed events of one connection. It ends the connection after `silenceMs` without data. */
export async function* readOnce(path: string, silenceMs: number, cancel: AbortSignal) {
  const connection = new AbortController();
  let timer = 0;
  const extend = () => {
    clearTimeout(timer);
    timer = window.setTimeout(() => connection.abort(new Error("The control node does not answer.")), silenceMs);
  };
  try {
    extend();
    const signal = AbortSignal.any([cancel, connection.signal]);
    const response = await send(path, { signal, headers: { Accept: "text/event-stream" } });
    for await (const { event, data } of readEvents(response, extend)) if (!event) yield data;
  } finally {
    clearTimeout(timer);
    connection.abort();
  }
}

/**
 * Reads server-sent events and reconnects, until the returned function is called.
 * Hidden tabs disconnect, because all tabs share six HTTP/1.1 connections.
 */
export function follow(path: string, listener: Listener): () => void {
  let connection = new AbortController();
  let stopped = false;
  let lastId = "";
  let timer = 0;
  const schedule = (action: () => void, delay: number) => {
    clearTimeout(timer);
    if (!stopped) timer = window.setTimeout(action, delay);
  };
  const extend = () => schedule(() => connection.abort(), listener.silenceMs);
  async function connect() {
    if (document.hidden) return schedule(connect, RETRY_MS / 4);
    connection = new AbortController();
    let failure: unknown = null;
    try {
      extend();
      const headers = { Accept: "text/event-stream", ...(lastId && { "Last-Event-ID": lastId }) };
      const response = await send(path, { signal: connection.signal, headers });
      listener.onOpen?.();
      for await (const { event, data, id } of readEvents(response, extend)) {
        if (stopped) return;
        lastId = id || lastId;
        listener.onEvent(event, data);
        if (event === "end") return stop();
      }
    } catch (error) {
      if (!document.hidden) failure = error;
    }
    if (stopped) return;
    listener.onInterrupt(failure);
    if (failure instanceof ApiError && [400, 401, 403, 404].includes(failure.status)) return stop();
    schedule(connect, RETRY_MS * (0.5 + Math.random()));
  }
  const pause = () => document.hidden && connection.abort();
  function stop() {
    stopped = true;
    clearTimeout(timer);
    connection.abort();
    document.removeEventListener("visibilitychange", pause);
  }
  document.addEventListener("visibilitychange", pause);
  void connect();
  return stop;
}
