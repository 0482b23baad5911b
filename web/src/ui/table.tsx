import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { number, search } from "../format";
import { route, useParameter } from "../state/route";
import { useStore } from "../state/store";
import { Empty } from "./layout";

/** Renders one page of a list. A changed filter selects the first page. */
export function Paged<T>({ items, size, children }: { items: T[]; size: number; children: (page: T[]) => ComponentChildren }) {
  const filter = useStore(route);
  const [position, setPosition] = useState({ filter, page: 0 });
  const last = Math.max(0, Math.ceil(items.length / size) - 1);
  const page = position.filter === filter ? Math.min(position.page, last) : 0;
  const button = (label: string, target: number) => (
    <button
      type="button"
      aria-disabled={target === page}
      onClick={(event) => {
        if (target === page) return;
        setPosition({ filter, page: target });
        const list = event.currentTarget.closest("section");
        if (event.detail && list && list.getBoundingClientRect().top < 0) list.scrollIntoView();
      }}
    >
      {label}
    </button>
  );
  return (
    <>
      {children(items.slice(page * size, (page + 1) * size))}
      {last > 0 && (
        <div class="card-foot">
          <span role="status">
            {number(page * size + 1)}–{number(Math.min(items.length, (page + 1) * size))} of {number(items.length)}
          </span>
          {button("Previous", Math.max(0, page - 1))}
          {button("Next", Math.min(last, page + 1))}
        </div>
      )}
    </>
  );
}

export const NoMatch = () => (
  <Empty icon="search" title="No matches">
    Change the search or <a href={`#/${route.value.path}`}>clear all filters</a>.
  </Empty>
);

interface Props<T> {
  rows: T[];
  id: (row: T) => string | number;
  /** The cells by heading. The column `Actions` has no visible heading. */
  columns: Record<string, (row: T) => ComponentChildren>;
  /** The text for the search field of the screen. */
  text?: (row: T) => string;
  /** Headings of the columns that phones omit. */
  minor?: string[];
  empty?: ComponentChildren;
  size?: number;
}

export function Table<T>({ rows, id, columns, text, minor, empty, size = 25 }: Props<T>) {
  const query = useParameter("q");
  const found = text ? search(rows, query, text) : rows;
  if (!found.length) return rows.length ? <NoMatch /> : empty;
  const cells = Object.entries(columns);
  return (
    <Paged items={found} size={size}>
      {(page) => (
        <table>
          <thead>
            <tr>
              {cells.map(([name]) => (
                <th key={name} scope="col">
                  <span class={name === "Actions" ? "unseen" : ""}>{name}</span>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {page.map((row) => (
              <tr key={id(row)}>
                {cells.map(([name, cell]) => (
                  <td key={name} data-label={name} class={minor?.includes(name) ? "minor" : ""}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Paged>
  );
}
