import { useResource } from "../../api/resource";
import { statusHealth } from "../../state/health";
import { fullName, live } from "../../state/live";
import { newestReleases, type Release, releaseLink } from "../../state/releases";
import { useStore } from "../../state/store";
import { Search } from "../../ui/filters";
import { Card, Empty, Loaded, Page } from "../../ui/layout";
import { Table } from "../../ui/table";
import { Message, Status, Time } from "../../ui/values";

/** The columns that the list and the history share. */
export const RELEASE_COLUMNS = {
  Status: ({ status, message }: Release) => (
    <>
      <Status {...statusHealth(status)} />
      <Message text={message} />
    </>
  ),
  Note: ({ note, rollback_to }: Release) => (
    <>
      {rollback_to && <p>Rollback to {rollback_to}</p>}
      {note ? <p class="note">{note}</p> : !rollback_to && "–"}
    </>
  ),
  Author: ({ author }: Release) => author || <span class="muted">automatic</span>,
  Created: ({ created_at }: Release) => <Time value={created_at} />,
};

export function Releases() {
  const releases = useResource<Release[]>("/releases", { watch: useStore(live).rows, pauseMs: 2000, everyMs: 10_000 });
  return (
    <Page title="Releases" about="The newest release of each application. Select one for its history.">
      <Card tools={<Search label="Search releases" />}>
        <Loaded from={releases}>
          {(all) => (
            <Table
              rows={newestReleases(all)}
              id={fullName}
              text={(release) => `${fullName(release)} ${release.status} ${release.note} ${release.author}`}
              minor={["Author"]}
              empty={
                <Empty icon="releases" title="No releases yet" command="ring apply app.yaml --release NAME">
                  A release gives the deployments and configs of a manifest a common history.
                </Empty>
              }
              columns={{
                Name: (release) => (
                  <a class="name" href={releaseLink(release)}>
                    <span>{release.namespace}/</span>
                    {release.name}
                  </a>
                ),
                Release: ({ number }) => number,
                ...RELEASE_COLUMNS,
              }}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
