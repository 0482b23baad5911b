import { request } from "../api/client";
import { reloadResources, useResource } from "../api/resource";
import type { Api } from "../api/types";
import { capital, count, number } from "../format";
import { statusHealth } from "../state/health";
import { fullName } from "../state/live";
import { useParameter } from "../state/route";
import { Action } from "../ui/action";
import { Search, Select } from "../ui/filters";
import { Card, Empty, Loaded, Needs, Page, ReadOnly, Tabs } from "../ui/layout";
import { NoMatch, Table } from "../ui/table";
import { Message, Status, Tags, Time } from "../ui/values";

const AUDIT_ENTRIES = 500;

function Tokens() {
  const tokens = useResource<Api["Token"][]>("/tokens");
  return (
    <Card
      title="API tokens"
      tools={
        <>
          <ReadOnly without="tokens:write" />
          <Search label="Search tokens" />
        </>
      }
    >
      <Loaded from={tokens}>
        {(rows) => (
          <Table
            rows={rows}
            id={({ id }) => id}
            text={(row) => `${row.name} ${row.user} ${row.scopes}`}
            empty={
              <Empty icon="access" title="No API tokens yet" command="ring token create ci --scope deployments:write">
                A token gives a script or a CI system limited access.
              </Empty>
            }
            columns={{
              Name: ({ name }) => <strong>{name}</strong>,
              User: ({ user }) => user,
              Scopes: ({ scopes }) => <Tags values={scopes} />,
              Namespaces: ({ namespaces }) => namespaces?.join(", ") || "All",
              "Last used": (row) => <Time value={row.last_used_at} absent="Never" />,
              Expires: (row) => <Time value={row.expires_at} absent="Never" />,
              Actions: ({ id, name }) => (
                <Action
                  label="Revoke"
                  subject={name}
                  needs="tokens:write"
                  danger
                  effect="Programs with this token lose their access immediately. You cannot undo this."
                  done="Token revoked"
                  run={() => request("DELETE", `/tokens/${id}`)}
                />
              ),
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function TrustRules() {
  const rules = useResource<Api["TrustRule"][]>("/trust-rules");
  return (
    <Card title="Trust rules">
      <Loaded from={rules}>
        {(rows) => (
          <Table
            rows={rows}
            id={({ name }) => name}
            empty={
              <Empty icon="access" title="No trust rules yet" command="ring trust create --help">
                A trust rule lets pipelines and people log in without a stored secret.
              </Empty>
            }
            columns={{
              Name: ({ name, issuer }) => (
                <>
                  <strong>{name}</strong>
                  <Message text={issuer} />
                </>
              ),
              For: ({ browser }) => (browser ? "People" : "Pipelines"),
              Claims: ({ claims }) => (
                <Tags values={Object.entries(claims).map(([name, values]) => `${name}=${values.join(" | ")}`)} />
              ),
              Scopes: ({ scopes }) => <Tags values={scopes} />,
              Namespaces: ({ namespaces }) => namespaces.join(", ") || "All",
              Lifetime: ({ ttl }) => ttl,
              "Live tokens": (row) => number(row.live_tokens),
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Audit() {
  const outcome = useParameter("outcome");
  const audit = useResource<Api["AuditEntry"][]>(
    `/cluster/audit?${new URLSearchParams({ limit: String(AUDIT_ENTRIES), ...(outcome && { outcome }) })}`,
  );
  const names = (entry: Api["AuditEntry"]) => entry.objects?.map((object) => object.name || object.kind) ?? [];
  const objects = (entry: Api["AuditEntry"]) => {
    const more = names(entry).slice(3).length + (entry.more ?? 0);
    return `${names(entry).slice(0, 3).join(", ") || "–"}${more ? ` and ${number(more)} more` : ""}`;
  };
  return (
    <Card
      title="Audit log"
      tools={
        <>
          <Search label={`Search the last ${AUDIT_ENTRIES} entries`} />
          <Select name="outcome" label="Outcome" all="All outcomes" options={["allowed", "refused"]} text={capital} />
        </>
      }
    >
      <Loaded from={audit}>
        {(rows) => (
          <Table
            rows={rows.toReversed()}
            id={(row) => rows.indexOf(row)}
            text={(row) => [row.action, row.user, row.token, row.namespace, row.address, ...names(row)].join(" ")}
            empty={<NoMatch />}
            minor={["Namespace", "Address"]}
            columns={{
              Action: (row) => (
                <strong>
                  {row.action}
                  {row.count > 1 && ` ×${row.count}`}
                </strong>
              ),
              Outcome: (row) => (
                <>
                  <Status {...statusHealth(row.outcome)} />
                  <Message text={row.message} />
                </>
              ),
              User: (row) => (
                <>
                  {row.user || (!row.token && "–")}
                  <Message text={row.token} />
                </>
              ),
              Time: ({ at }) => <Time value={at} />,
              Namespace: (row) => row.namespace ?? "–",
              Objects: objects,
              Address: (row) => row.address,
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Deliveries({ id }: { id: string }) {
  const deliveries = useResource<Api["Delivery"][]>(`/webhooks/${id}/deliveries?limit=100`, { everyMs: 10_000 });
  return (
    <Card title="Oldest undelivered events">
      <Loaded from={deliveries}>
        {(rows) => (
          <Table
            rows={rows}
            id={(row) => row.id}
            empty={<Empty icon="good" title="No undelivered events" />}
            columns={{
              Event: ({ kind }) => <strong>{kind}</strong>,
              Status: (row) => (
                <>
                  <Status {...statusHealth(row.state)} />
                  <Message text={row.error} />
                </>
              ),
              Object: ({ object }) => object.name ?? object.type,
              Attempts: ({ attempts }) => attempts,
              "Next attempt": ({ next_at }) => <Time value={next_at} />,
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Webhooks() {
  const webhooks = useResource<Api["Webhook"][]>("/webhooks", { everyMs: 10_000 });
  const selected = useParameter("id");
  return (
    <>
      <Card title="Webhooks" tools={<ReadOnly without="webhooks:write" />}>
        <Loaded from={webhooks}>
          {(rows) => (
            <Table
              rows={rows}
              id={({ id }) => id}
              size={10}
              empty={
                <Empty icon="traffic" title="No webhooks yet" command="ring webhook create URL">
                  A webhook sends alerts to Slack, Discord or ntfy, or events to another program.
                </Empty>
              }
              columns={{
                URL: ({ id, url }) => <a href={`#/access/webhooks?id=${id}`}>{url}</a>,
                Status: ({ dead, pending }) =>
                  dead ? (
                    <Status tone="bad" label={count(dead, "dead letter")} />
                  ) : pending ? (
                    <Status tone="busy" label={`${number(pending)} pending`} />
                  ) : (
                    <Status tone="good" label="Up to date" />
                  ),
                Events: ({ events }) => <Tags values={events} />,
                "Last delivery": (row) => <Time value={row.delivered_at} absent="Never" />,
                Actions: ({ id, url, dead }) => (
                  <div class="inline end">
                    {!!dead && (
                      <Action
                        label="Redeliver"
                        subject={url}
                        needs="webhooks:write"
                        effect="ring sends all dead letters again."
                        done="Deliveries queued"
                        run={() => request("POST", `/webhooks/${id}/redeliver`)}
                      />
                    )}
                    <Action
                      label="Send test"
                      subject={url}
                      needs="webhooks:write"
                      effect="ring sends one event of the kind webhook.test."
                      done="Test event queued"
                      run={() => request("POST", `/webhooks/${id}/test`)}
                    />
                  </div>
                ),
              }}
            />
          )}
        </Loaded>
      </Card>
      {webhooks.data?.some(({ id }) => id === selected) && <Deliveries id={selected} />}
    </>
  );
}

function Secrets() {
  const secrets = useResource<Api["Secret"][]>("/secrets");
  return (
    <Card title="Names of secrets" tools={<Search label="Search secrets" />}>
      <Loaded from={secrets}>
        {(rows) => (
          <Table
            rows={rows}
            id={({ id }) => id}
            text={fullName}
            empty={
              <Empty icon="access" title="No secrets yet" command="ring secret create NAME">
                ring encrypts secrets. The dashboard never receives their values.
              </Empty>
            }
            columns={{
              Name: ({ name }) => <strong>{name}</strong>,
              Namespace: ({ namespace }) => namespace,
              Created: (row) => <Time value={row.created_at} />,
              Changed: (row) => <Time value={row.updated_at} />,
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function Access({ tab }: { tab: string }) {
  return (
    <Page
      title="Access"
      about="Credentials, connected programs and the record of all changes."
      actions={
        <button type="button" onClick={reloadResources}>
          Refresh
        </button>
      }
    >
      <Tabs
        current={`#/access/${tab}`}
        links={{ Tokens: "#/access/", Audit: "#/access/audit", Webhooks: "#/access/webhooks", Secrets: "#/access/secrets" }}
      />
      {!tab && (
        <Needs permission="tokens:read">
          <Tokens />
          <TrustRules />
        </Needs>
      )}
      {tab === "audit" && (
        <Needs permission="cluster:read">
          <Audit />
        </Needs>
      )}
      {tab === "webhooks" && (
        <Needs permission="webhooks:read">
          <Webhooks />
        </Needs>
      )}
      {tab === "secrets" && (
        <Needs permission="secrets:read">
          <Secrets />
        </Needs>
      )}
    </Page>
  );
}
