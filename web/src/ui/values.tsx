import type { ComponentChildren } from "preact";
import { capital, duration } from "../format";
import type { Health } from "../state/health";
import { Store, useStore } from "../state/store";
import { Icon } from "./icon";

/** Advances relative times. */
export const tick = new Store(Date.now());
setInterval(() => tick.set(Date.now()), 5000);

export function Status({ tone, label }: Health) {
  return (
    <span class={`status ${tone}`}>
      <Icon name={tone} />
      {label}
    </span>
  );
}

export function Time({ value, absent = "–" }: { value?: string | null; absent?: string }) {
  useStore(tick);
  if (!value) return <span class="muted">{absent}</span>;
  const age = Math.round((Date.now() - Date.parse(value)) / 1000) * 1000;
  return (
    <time dateTime={value} title={new Date(value).toString()}>
      {age < -1000 ? `in ${duration(-age)}` : age < 10_000 ? "just now" : `${duration(age)} ago`}
    </time>
  );
}

/** The text next to the bar must contain the same value. */
export function Bar({ value, total }: { value: number; total: number }) {
  return (
    <span class="bar">
      <span style={{ width: `${total ? Math.min(100, (100 * value) / total) : 0}%` }} />
    </span>
  );
}

/** A message of the server. Commands in backticks appear as code. */
export function Message({ text }: { text?: string | null }) {
  if (!text) return null;
  const sentence = /^[a-z]+ /.test(text) ? capital(text) : text;
  return (
    <span class="message">{sentence.split("`").map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))}</span>
  );
}

export function Tags({ values }: { values: string[] }) {
  return <span class="tags">{values.length ? values.map((value) => <code key={value}>{value}</code>) : "–"}</span>;
}

export function Labels({ labels = {} }: { labels?: object }) {
  return <Tags values={Object.entries(labels).map(([key, value]) => `${key}=${value}`)} />;
}

/** Omits empty values. */
export function Facts({ values }: { values: Record<string, ComponentChildren> }) {
  return (
    <dl class="facts">
      {Object.entries(values)
        .filter(([, value]) => value)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

export function Stat({ label, value, children }: { label: string; value: string; children?: ComponentChildren }) {
  return (
    <div class="stat">
      <span class="muted">{label}</span>
      <strong>{value}</strong>
      <small>{children}</small>
    </div>
  );
}
