import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Loading, Notice } from "./layout";

/** Loads the code of a component on first use. */
export function lazy<P extends object>(load: () => Promise<{ default: ComponentType<P> }>) {
  return function Lazy(props: P) {
    const [module, setModule] = useState<{ default: ComponentType<P> } | null>();
    useEffect(() => {
      load().then(setModule, () => setModule(null));
    }, []);
    if (module === null)
      return (
        <Notice
          tone="bad"
          title="Cannot load this view"
          text="The control node is unreachable or has a new version. Reload the page."
        />
      );
    return module ? <module.default {...props} /> : <Loading />;
  };
}
