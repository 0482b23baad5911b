import { useRef, useState } from "preact/hooks";
import type { Target } from "../../api/exec";
import type { Api } from "../../api/types";
import { useParameter } from "../../state/route";
import { Card, Empty } from "../../ui/layout";
import { lazy } from "../../ui/lazy";
import { InstanceSelect } from "./logs";

const Terminal = lazy(() => import("./terminal"));

/** A link never starts a command: the user has to connect. */
export function Shell({ id, instances }: { id: string; instances: Api["Instance"][] }) {
  const [target, setTarget] = useState<Target>();
  const [connected, setConnected] = useState(false);
  const [command, setCommand] = useState("/bin/sh");
  const button = useRef<HTMLButtonElement>(null);
  const instance = useParameter("instance");
  const running = instances.filter(({ status }) => status === "running");
  if (!running.length && !target)
    return (
      <Card>
        <Empty icon="logs" title="No running instance">
          A shell needs a running instance. The overview shows the status of each one.
        </Empty>
      </Card>
    );
  const toggle = (event: Event) => {
    event.preventDefault();
    setTarget(connected ? undefined : { id, instance, command: command.trim().split(/\s+/) });
    setConnected(!connected);
  };
  const leave = () => button.current?.focus();
  return (
    <Card
      tools={
        <form class="inline" onSubmit={toggle}>
          <fieldset disabled={connected}>
            <InstanceSelect instances={running} all="Any instance" />
            <input
              aria-label="Command"
              autocapitalize="none"
              value={command}
              required
              onInput={(event) => setCommand(event.currentTarget.value)}
            />
          </fieldset>
          <button ref={button} type="submit" class={connected ? "" : "primary"}>
            {connected ? "Disconnect" : "Connect"}
          </button>
        </form>
      }
    >
      {target ? (
        <Terminal target={target} onLeave={leave} onEnd={() => setConnected(false)} />
      ) : (
        <Empty icon="logs" title="Open a shell in an instance">
          The command runs until you disconnect or leave this screen. The audit log records its start.
        </Empty>
      )}
    </Card>
  );
}
