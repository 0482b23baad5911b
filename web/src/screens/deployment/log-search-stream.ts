import { useEffect, useState } from "preact/hooks";
import { ApiError, messageOf } from "../../api/client";
import { readOnce } from "../../api/stream";
import type { Api } from "../../api/types";
import { type Line, MAX_CHARACTERS, MAX_LINES, plainText, RENDER_MS, SILENCE_MS } from "./log-stream";

export interface Result {
  /** `full` means that the page has stopped the search, because it cannot keep more lines. */
  state: "searching" | "ended" | "full" | "interrupted" | "refused";
  lines: Line[];
  gaps: Api["LogSearchGap"][];
  end?: Api["LogSearchEnd"];
  error?: string;
}

async function search(path: string, signal: AbortSignal, result: Result, onChange: () => void): Promise<Partial<Result>> {
  const { lines, gaps } = result;
  let size = 0;
  for await (const data of readOnce(path, SILENCE_MS, signal)) {
    const { deployment, line, gap, end }: Api["LogSearchEvent"] = JSON.parse(data);
    if (end) return { state: "ended", end };
    if (gap) gaps.push(gap);
    if (line) {
      const start = lines.at(-1)?.partial && lines.at(-1)?.instance === line.instance ? lines.pop()?.line : "";
      if (lines.length >= MAX_LINES || size > MAX_CHARACTERS) return { state: "full" };
      size += line.line.length;
      lines.push({ ...line, deployment, line: start + plainText(line.line), number: lines.length });
    }
    onChange();
  }
  return { state: "interrupted" };
}

/** Runs a search once, because an interrupted one cannot continue. Renders its lines in batches. */
export function useSearch(path: string): Result {
  const [shown, setShown] = useState<Result>({ state: "searching", lines: [], gaps: [] });
  useEffect(() => {
    const cancel = new AbortController();
    const result: Result = { state: "searching", lines: [], gaps: [] };
    let timer = 0;
    const show = () => {
      timer ||= window.setTimeout(() => {
        timer = 0;
        if (!cancel.signal.aborted) setShown({ ...result, lines: [...result.lines] });
      }, RENDER_MS);
    };
    void search(path, cancel.signal, result, show)
      .catch(
        (error): Partial<Result> => ({ state: error instanceof ApiError ? "refused" : "interrupted", error: messageOf(error) }),
      )
      .then((outcome) => {
        Object.assign(result, outcome);
        show();
      });
    return () => {
      cancel.abort();
      clearTimeout(timer);
    };
  }, [path]);
  return shown;
}
