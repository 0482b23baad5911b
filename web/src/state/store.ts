import { useLayoutEffect, useState } from "preact/hooks";

/** A value that components can observe. */
export class Store<T> {
  readonly listeners = new Set<() => void>();
  constructor(public value: T) {}

  set(value: T) {
    if (value === this.value) return;
    this.value = value;
    for (const listener of this.listeners) listener();
  }
}

export function useStore<T>(store: Store<T>): T {
  const [, setValue] = useState(store.value);
  useLayoutEffect(() => {
    const listener = () => setValue(store.value);
    store.listeners.add(listener);
    listener();
    return () => store.listeners.delete(listener);
  }, [store]);
  return store.value;
}
