import { useEffect, useState } from "preact/hooks";
import { ApiError } from "../../api/client";
import { follow } from "../../api/stream";
import type { Api } from "../../api/types";

export const MAX_LINES = 20_000;
export const MAX_CHARACTERS = 16_000_000;
export const SILENCE_MS = 30_000;
export const RENDER_MS = 100;
// biome-ignore lint/suspicious/noControlCharactersInRegex: terminal sequences start with ESC
const TERMINAL_SEQUENCES = /\x1b\[[0-?]*[ -/]*[@-~]|\r/g;

export const plainText = (line: string) => line.replace(TERMINAL_SEQUENCES, "");

/** Only the lines of a search have `deployment`. */
export type Line = Api["LogLine"] & { number: number; deployment?: string | null };
interface Output {
  lines: Line[];
  state: "Connecting" | "Streaming" | "Interrupted" | "Ended";
  warning: string;
}
const INITIAL: Output = { lines: [], state: "Connecting", warning: "" };

function newest(lines: Line[]): Line[] {
  let size = 0;
  const excess = lines.findLastIndex(({ line }) => {
    size += line.length;
    return size > MAX_CHARACTERS;
  });
  return lines.slice(Math.max(excess + 1, lines.length - MAX_LINES));
}

/** Keeps the newest lines of a stream, and renders them in batches. */
export function useOutput(path: string): Output {
  const [output, setOutput] = useState(INITIAL);
  useEffect(() => {
    let { state, warning } = INITIAL;
    let lines: Line[] = [];
    let number = 0;
    let timer = 0;
    const gaps = new Map<string, string>();
    const show = (next: Output["state"], text = "") => {
      [state, warning] = [next, text];
      timer ||= window.setTimeout(() => {
        timer = 0;
        lines = newest(lines);
        setOutput({ lines: [...lines], state, warning: warning || [...new Set(gaps.values())].slice(0, 3).join("; ") });
      }, RENDER_MS);
    };
    const stop = follow(path, {
      silenceMs: SILENCE_MS,
      onOpen() {
        gaps.clear();
        show("Streaming");
      },
      onInterrupt: (error) => show("Interrupted", error instanceof ApiError ? error.message : ""),
      onEvent(name, data) {
        if (name === "incomplete") {
          const gap = JSON.parse(data);
          gaps.set(gap.instance, `${gap.node}: ${gap.reason}`);
        } else if (!name) {
          const line: Api["LogLine"] = JSON.parse(data);
          gaps.delete(line.instance);
          if (line.gap) gaps.set("", "Older output is no longer available.");
          lines.push({ ...line, line: plainText(line.line), number: number++ });
        }
        show(name === "end" ? "Ended" : "Streaming");
      },
    });
    return () => {
      stop();
      clearTimeout(timer);
    };
  }, [path]);
  return output;
}
