import type { Api } from "./api/types";
import { count } from "./format";

const CONTEXT_LINES = 2;

const isNested = (value: unknown): value is object => typeof value === "object" && !!value && Object.keys(value).length > 0;

/** Quotes all text that YAML could read as another type. A JSON string is also valid YAML. */
function scalar(value: unknown): string {
  const isPlain =
    typeof value === "string" &&
    /^[a-z/_][\w./@-]*(:[\w./@-]+)*$/i.test(value) &&
    !/^(true|false|null|yes|no|on|off|y|n|nan|inf)$/i.test(value);
  return isPlain ? value : JSON.stringify(value);
}

function yamlLines(value: object): string[] {
  const indent = (lines: string[]) => lines.map((line) => `  ${line}`);
  if (Array.isArray(value))
    return value.flatMap((item) => {
      const [first, ...rest] = isNested(item) ? yamlLines(item) : [scalar(item)];
      return [`- ${first}`, ...indent(rest)];
    });
  return Object.entries(value).flatMap(([key, item]) =>
    isNested(item) ? [`${scalar(key)}:`, ...indent(yamlLines(item))] : [`${scalar(key)}: ${scalar(item)}`],
  );
}

/** A manifest for `ring apply`. Each `$` is doubled, because that command substitutes variables. */
export const toYaml = (name: string, deployment: Api["ManifestDeployment"]) =>
  `${yamlLines({ deployments: { [name]: deployment } }).join("\n")}\n`.replaceAll("$", () => "$$");

/** The values by their path, such as `ports[0].published`. A list of plain values, such as a command, is one value. */
export function flatten(value: unknown, path = ""): [path: string, value: unknown][] {
  if (!isNested(value) || (Array.isArray(value) && !value.some(isNested))) return [[path, value]];
  if (Array.isArray(value)) return value.flatMap((item, index) => flatten(item, `${path}[${index}]`));
  return Object.entries(value).flatMap(([key, item]) => flatten(item, path ? `${path}.${key}` : key));
}

export const showValue = (value: unknown) => (typeof value === "string" && value ? value : JSON.stringify(value));

/** Omits the equal lines at the start and the end of two files, except for some context. */
export function changedPart({ from, to }: Api["FieldChange"]): [from: unknown, to: unknown] {
  if (typeof from !== "string" || typeof to !== "string") return [from, to];
  const [a, b] = [from.split("\n"), to.split("\n")];
  const shortest = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shortest && a[head] === b[head]) head++;
  while (head + tail < shortest && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const [start, end] = [Math.max(0, head - CONTEXT_LINES), Math.max(0, tail - CONTEXT_LINES)];
  const note = (lines: number) => (lines ? [`… ${count(lines, "equal line")}`] : []);
  const part = (lines: string[]) => [...note(start), ...lines.slice(start, lines.length - end), ...note(end)].join("\n");
  return [part(a), part(b)];
}

export function differences(source: object, target: object): Api["FieldChange"][] {
  const [from, to] = [new Map(flatten(source)), new Map(flatten(target))];
  return [...new Set([...from.keys(), ...to.keys()])]
    .map((path) => ({ path, from: from.get(path) ?? null, to: to.get(path) ?? null }))
    .filter((change) => JSON.stringify(change.from) !== JSON.stringify(change.to));
}
