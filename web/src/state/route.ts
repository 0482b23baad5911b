import { Store, useStore } from "./store";

function parse() {
  const [path = "", query] = location.hash.replace(/^#\/?/, "").split("?");
  return { path, query: new URLSearchParams(query) };
}

export const route = new Store(parse());
addEventListener("hashchange", () => route.set(parse()));

/** The current route with a changed parameter. An empty value removes the parameter. */
export function withParameter(name: string, value: string): string {
  const { path, query } = parse();
  if (value) query.set(name, value);
  else query.delete(name);
  return `#/${path}${query.size ? `?${query}` : ""}`;
}

export function setParameter(name: string, value: string) {
  history.replaceState(null, "", withParameter(name, value));
  route.set(parse());
}

/** Filters are in the URL, so they remain after a reload or a failover. */
export function useParameter(name: string): string {
  return useStore(route).query.get(name) ?? "";
}
