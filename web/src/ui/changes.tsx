import type { Api } from "../api/types";
import { changedPart, showValue } from "../manifest";

/** The old and the new value of each field. Null means that the field is not set. */
export function Changes({ changes }: { changes: Api["FieldChange"][] }) {
  if (!changes.length) return null;
  return (
    <dl class="changes">
      {changes.map((change) => {
        const [from, to] = changedPart(change);
        return (
          <div key={change.path}>
            <dt>{change.path}</dt>
            <dd>
              {from !== null && <del class="bad">{showValue(from)}</del>}
              {to !== null && <ins class="good">{showValue(to)}</ins>}
            </dd>
          </div>
        );
      })}
    </dl>
  );
}
