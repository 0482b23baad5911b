import { useEffect, useRef, useState } from "preact/hooks";
import { Store, useStore } from "../state/store";
import { messageOf, request } from "./client";

const RETRY_MS = 5000;
const generation = new Store(0);

/** Loads all visible resources again, for example after an action. */
export const reloadResources = () => generation.set(generation.value + 1);

export interface Resource<T> {
  data?: T;
  error?: string;
}

interface Options {
  /** A change of this value loads the resource again, at most once in `pauseMs`. */
  watch?: unknown;
  pauseMs?: number;
  /** Only for small replies that the overview stream does not cover. */
  everyMs?: number;
}

/** Loads a path, with one request at a time. A failure keeps the last data. */
export function useResource<T>(path: string | false, { watch, pauseMs = 500, everyMs = Infinity }: Options = {}): Resource<T> {
  const [state, setState] = useState<Resource<T> & { path?: string }>({});
  const watched = useRef(watch);
  watched.current = watch;
  const reloads = useStore(generation);
  useEffect(() => {
    if (!path) return;
    const cancel = new AbortController();
    let seen: unknown;
    let due = 0;
    let timer = 0;
    const check = async () => {
      if (!due || (!document.hidden && (seen !== watched.current || Date.now() >= due))) {
        seen = watched.current;
        const result: Resource<T> = await request<T>("GET", path, undefined, cancel.signal).then(
          (data) => ({ data }),
          (error) => ({ error: messageOf(error) }),
        );
        if (cancel.signal.aborted) return;
        setState((old) => ({ path, data: old.path === path ? old.data : undefined, ...result }));
        due = Date.now() + (result.error ? RETRY_MS : everyMs);
      }
      timer = window.setTimeout(check, pauseMs);
    };
    void check();
    return () => {
      cancel.abort();
      clearTimeout(timer);
    };
  }, [path, pauseMs, everyMs, reloads]);
  return state.path === path ? state : {};
}

/** Loads several paths, one after the other, because all tabs share six connections. A path whose request has failed is absent. */
export function useResources<T>(paths: string[], everyMs: number): Map<string, T> {
  const [replies, setReplies] = useState(new Map<string, T>());
  const key = paths.join(" ");
  useEffect(() => {
    const cancel = new AbortController();
    let timer = 0;
    const load = async () => {
      for (const path of key && !document.hidden ? key.split(" ") : []) {
        const reply = await request<T>("GET", path, undefined, cancel.signal).catch(() => undefined);
        if (cancel.signal.aborted) return;
        setReplies((old) => {
          const next = new Map(old);
          if (reply) next.set(path, reply);
          else next.delete(path);
          return next;
        });
      }
      timer = window.setTimeout(load, everyMs);
    };
    void load();
    return () => {
      cancel.abort();
      clearTimeout(timer);
    };
  }, [key, everyMs]);
  return replies;
}
