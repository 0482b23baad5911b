import type { ComponentChildren } from "preact";
import type { Api, Row } from "../../api/types";
import { number, words } from "../../format";
import { flatten, showValue, toYaml } from "../../manifest";
import { linkTo } from "../../state/live";
import { setParameter, useParameter } from "../../state/route";
import { download } from "../../ui/download";
import { Card } from "../../ui/layout";
import { Facts, Labels, Time } from "../../ui/values";

/** The fields that have their own presentation. All others appear in a general form, so a new field cannot be missing. */
const PRESENTED = "name namespace kind runtime image command environment volumes depends_on labels ports".split(" ");
/** The value of `restart.max` without a limit. */
const UNLIMITED = 2 ** 32 - 1;

const code = (text?: string | null) => text && <code>{text}</code>;
const list = <T,>(items: T[] | undefined, show: (item: T) => ComponentChildren) =>
  !!items?.length && items.map((item) => <p key={JSON.stringify(item)}>{show(item)}</p>);

function address({ host, path, tls, listen }: Api["ManifestRoute"]) {
  if (!host) return `TCP port ${listen} of the ingress nodes`;
  const url = `${tls === false ? "http" : "https"}://${host}${path ?? ""}`;
  return url.includes("*") ? (
    url
  ) : (
    <a href={url} target="_blank" rel="noreferrer">
      {url}
    </a>
  );
}

function variable([name, value]: [string, Api["EnvValue"]]) {
  if (typeof value === "string") return code(`${name}=${value}`);
  return (
    <>
      {code(name)} <small>from the secret {value.secretRef}</small>
    </>
  );
}

const mount = ({ type, source, key, destination, permission, upload }: Api["ManifestMount"]) => (
  <>
    {code(destination)}{" "}
    <small>
      {[type, source, key && `(${key})`].filter(Boolean).join(" ")}
      {upload && " with uploaded files"}
      {permission === "ro" && ", read-only"}
    </small>
  </>
);

function otherFields(manifest: Api["ManifestDeployment"]) {
  const summary = (value: unknown) =>
    flatten(value)
      .map(([path, item]) => (path ? `${path}: ${item === UNLIMITED ? "unlimited" : showValue(item)}` : showValue(item)))
      .join(", ");
  const fields = Object.entries(manifest).filter(([name]) => !PRESENTED.includes(name));
  return Object.fromEntries(
    fields.map(([name, value]) => [
      words(name),
      list<unknown>(Array.isArray(value) ? value : [value], (item) => code(summary(item))),
    ]),
  );
}

function Summary({ row, details }: { row: Row; details: Api["Deployment"] }) {
  const dependency = ({ deployment: name, condition }: Api["ManifestDependency"]) => (
    <>
      <a href={linkTo({ namespace: row.namespace, name: String(name) })}>{name}</a> <small>must be {condition}</small>
    </>
  );
  return (
    <Facts
      values={{
        URL: list(details.routes, address),
        Runtime: details.runtime,
        Image: code(details.image),
        Digest: code(details.image_digest),
        Command: code(details.command?.join(" ")),
        Environment: list(Object.entries(details.environment ?? {}), variable),
        Volumes: list(
          details.manifest?.volumes?.filter((one) => typeof one === "object"),
          mount,
        ),
        "Depends on": list(details.manifest?.depends_on, dependency),
        Ports: list(details.ports, (port) => `${port.host_ip}:${port.published} → ${port.target}/${port.protocol}`),
        ...otherFields(details.manifest ?? {}),
        Labels: <Labels labels={details.labels} />,
        Indexes: Object.entries(details.indexes ?? {})
          .map(([state, total]) => `${number(total)} ${state}`)
          .join(", "),
        "Virtual IP": code(details.virtual_ip),
        Conditions: details.conditions?.map(words).join(", "),
        Restarts: String(row.restarts),
        Created: <Time value={details.created_at} />,
        Id: code(details.id),
      }}
    />
  );
}

export function Specification({ row, details }: { row: Row; details: Api["Deployment"] }) {
  const asYaml = useParameter("view") === "yaml";
  const yaml = toYaml(row.name, details.manifest ?? {});
  return (
    <Card
      title="Specification"
      tools={
        <>
          {asYaml && (
            <button type="button" onClick={() => download(`${row.name}.yaml`, [yaml])}>
              Download
            </button>
          )}
          <button type="button" onClick={() => setParameter("view", asYaml ? "" : "yaml")}>
            {asYaml ? "Show summary" : "Show YAML"}
          </button>
        </>
      }
    >
      {asYaml ? <pre class="yaml">{yaml}</pre> : <Summary row={row} details={details} />}
    </Card>
  );
}
