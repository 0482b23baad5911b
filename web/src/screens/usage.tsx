import { useResources } from "../api/resource";
import type { Node, NodeUsage } from "../api/types";
import { bytes, cores, quantity, sum } from "../format";
import { Bar } from "../ui/values";

/** Each node needs its own request. */
const MAX_MEASURED = 24;
const EVERY_MS = 10_000;

type Kind = "cpu" | "memory";
/** Cores and bytes of a whole host, also outside its instances. */
export type Use = Record<Kind, { used: number; total: number }>;

const FORMATS = { cpu: cores, memory: bytes };
export const NAMES = { cpu: "CPU", memory: "Memory" };

export function newestUse(usage?: NodeUsage): Use | undefined {
  const sample = usage?.samples.at(-1);
  if (!usage || !sample || usage.problem) return;
  return {
    cpu: { used: (sample.cpu_percent / 100) * usage.cpus, total: usage.cpus },
    memory: { used: sample.memory_bytes, total: usage.memory_total_bytes },
  };
}

/** The newest sample of the first ready nodes, by node id. A node without a sample is absent. */
export function useUse(nodes: Node[]): Map<string, Use> {
  const asked = nodes.filter((node) => node.status === "ready").slice(0, MAX_MEASURED);
  const path = (node: Node) => `/nodes/${node.id}/usage`;
  const replies = useResources<NodeUsage>(asked.map(path), Math.max(EVERY_MS, asked.length * 1000));
  const found = new Map<string, Use>();
  for (const node of asked) {
    const use = newestUse(replies.get(path(node)));
    if (use) found.set(node.id, use);
  }
  return found;
}

/** The share in use, or undefined without a sample. */
export function shareInUse(uses: Use[], kind: Kind): number | undefined {
  const total = sum(uses, (use) => use[kind].total);
  return total ? sum(uses, (use) => use[kind].used) / total : undefined;
}

export function reservedText(nodes: Node[], kind: Kind): string {
  const total = (field: "reserved" | "capacity") => sum(nodes, (node) => quantity(node[field][kind]));
  const reserved = kind === "cpu" ? Number(total("reserved").toFixed(2)) : bytes(total("reserved"));
  return `${reserved} of ${FORMATS[kind](total("capacity"))} reserved`;
}

export function Meter({ node, use, kind }: { node: Node; use?: Use; kind: Kind }) {
  const share = shareInUse(use ? [use] : [], kind);
  return (
    <div class="meter">
      <span>
        <span class="muted">{NAMES[kind]}</span> {share === undefined ? "not measured" : `${Math.round(100 * share)}% in use`}
      </span>
      <span class="muted">{reservedText([node], kind)}</span>
      <Bar value={share ?? 0} total={1} />
    </div>
  );
}
