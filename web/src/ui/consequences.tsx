import type { Api } from "../api/types";
import { Notice } from "./layout";

/** The effects of an action on data, protection and availability, in the words of the server. */
export function Consequences({ all = [] }: { all?: Api["Consequence"][] }) {
  return (
    <>
      {all.map(({ kind, object, harmful, loss, safe_way }) => (
        <Notice key={`${kind} ${object} ${loss}`} tone={harmful ? "bad" : "warn"} title={`${object}: ${loss}`} text={safe_way} />
      ))}
    </>
  );
}
