import { setParameter, useParameter } from "../state/route";
import { Icon } from "./icon";

export function Search({ label }: { label: string }) {
  return (
    <label class="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        aria-keyshortcuts="/"
        placeholder={label}
        value={useParameter("q")}
        onInput={(event) => setParameter("q", event.currentTarget.value)}
      />
      <kbd>/</kbd>
    </label>
  );
}

interface SelectProps {
  name: string;
  label: string;
  all: string;
  options: string[];
  text?: (value: string) => string;
}

/** Selects the value of the URL parameter `name`. */
export function Select({ name, label, all, options, text = String }: SelectProps) {
  const current = useParameter(name);
  return (
    <select aria-label={label} value={current} onChange={(event) => setParameter(name, event.currentTarget.value)}>
      {[...new Set(["", ...options, current])].map((value) => (
        <option key={value} value={value}>
          {value ? text(value) : all}
        </option>
      ))}
    </select>
  );
}
