const numbers = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const clockTimes = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const dateTimes = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "long" });
const days = new Intl.DateTimeFormat("en-GB", { day: "2-digit", month: "short" });

export const number = (value: number) => numbers.format(value);
export const count = (value: number, noun: string) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const percent = (share: number) => `${Number((100 * share).toFixed(2))}%`;
export const cores = (value: number) => `${Number(value.toFixed(2))} core${value === 1 ? "" : "s"}`;
export const clock = (time: string | number) => clockTimes.format(new Date(time));
export const day = (time: string | number) => days.format(new Date(time));
export const dateTime = (time: string) => dateTimes.format(new Date(time));
export const shortId = (id: string) => id.slice(-8);
export const shortDigest = (text: string) => text.replace(/(sha256:[\da-f]{12})[\da-f]{52}/, "$1");
export const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
export const words = (code: string) => capital(code.replaceAll("_", " "));
export const sum = <T>(items: T[], value: (item: T) => number) => items.reduce((total, item) => total + value(item), 0);

export function bytes(value: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${number(value / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function duration(ms: number): string {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 60_000) return `${number(ms / 1000)} s`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

const SCALES: Record<string, number> = { m: 0.001, Ki: 2 ** 10, Mi: 2 ** 20, Gi: 2 ** 30, Ti: 2 ** 40 };

/** Converts a quantity such as `500m` or `2Gi` to cores or bytes. */
export const quantity = (text: string) => Number.parseFloat(text) * (SCALES[text.replace(/[\d.]/g, "")] ?? 1);

/** Keeps the items whose text contains all words of the query. */
export function search<T>(items: T[], query: string, text: (item: T) => string): T[] {
  const terms = query.toLowerCase().split(" ").filter(Boolean);
  if (!terms.length) return items;
  return items.filter((item) => {
    const content = text(item).toLowerCase();
    return terms.every((term) => content.includes(term));
  });
}
