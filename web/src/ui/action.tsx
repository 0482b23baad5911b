import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, accepting, messageOf } from "../api/client";
import { reloadResources } from "../api/resource";
import type { Api } from "../api/types";
import { outage } from "../state/live";
import { route } from "../state/route";
import { can, type Permission } from "../state/session";
import { Store, useStore } from "../state/store";
import { Consequences } from "./consequences";
import { Loading, Notice } from "./layout";

const TOAST_MS = 5000;

/** What an action would do. Without `run`, there is nothing to confirm. */
export interface Preview {
  view: ComponentChildren;
  consequences?: Api["Consequence"][];
  run?(): Promise<unknown>;
}

interface Props {
  label: string;
  subject: string;
  needs: Permission;
  effect: string;
  done: string;
  danger?: boolean;
  /** Replaces "Cancel" on the button that closes the dialog. */
  dismiss?: string;
  run?(form: FormData): Promise<unknown>;
  /** Takes the place of `run`. The dialog loads it when it opens, and after each change of a field. */
  preview?(form: FormData): Promise<Preview>;
  /** Form fields. */
  children?: ComponentChildren;
}

/** The dialog keeps its own copy of the action, so a live update cannot change the confirmed object. */
const pending = new Store<Props | null>(null);
export const toast = new Store("");

/** A button that asks for confirmation. It is absent without the permission. */
export function Action(props: Props) {
  const offline = useStore(outage)?.forbidden === false;
  if (!can(props.needs)) return null;
  return (
    <button type="button" aria-label={`${props.label} ${props.subject}`} disabled={offline} onClick={() => pending.set(props)}>
      {props.label}
    </button>
  );
}

/** Runs a form once at a time, and keeps its error. */
export function useSubmit(run: (form: FormData) => Promise<unknown>) {
  const [state, setState] = useState({ busy: false, error: "" });
  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (state.busy) return;
    setState({ busy: true, error: "" });
    const error = await run(new FormData(event.target as HTMLFormElement)).then(() => "", messageOf);
    setState({ busy: false, error });
  }
  return { ...state, submit };
}

/** Only the preview of the current field values counts, so the action does what the dialog shows. */
function usePreview({ preview }: Props) {
  const [shown, setShown] = useState<Preview>();
  const newest = useRef<Promise<Preview>>(undefined);
  async function load(form?: HTMLFormElement | null) {
    if (!preview || !form) return;
    setShown(undefined);
    const loading = preview(new FormData(form)).catch((error) => ({
      view: <Notice tone="warn" title="This action is not possible now" text={messageOf(error)} />,
    }));
    newest.current = loading;
    const loaded = await loading;
    if (newest.current === loading) setShown(loaded);
  }
  return { shown, load };
}

/** The warnings in the reply to an action, also those of its deployments. */
function warningsOf(reply: unknown): string[] {
  const { warnings = [], deployments } = (reply ?? {}) as { warnings?: string[]; deployments?: unknown };
  return Array.isArray(deployments) ? [...warnings, ...deployments.flatMap(warningsOf)] : warnings;
}

function Confirmation({ action }: { action: Props }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const { shown, load } = usePreview(action);
  const [warnings, setWarnings] = useState<string[]>([]);
  const [refused, setRefused] = useState<Api["Consequence"][]>([]);
  const consequences = [...(shown?.consequences ?? []), ...refused];
  // The dialog has shown these losses, and its button names them.
  const losses = consequences.filter(({ harmful }) => harmful);
  const run = warnings.length ? undefined : (action.run ?? shown?.run);
  useLayoutEffect(() => {
    dialog.current?.showModal();
    void load(dialog.current?.querySelector("form"));
  }, []);
  const close = () => {
    if (!dialog.current) return;
    dialog.current.close();
    pending.set(null);
    if (!document.activeElement?.closest("main")) document.querySelector("main")?.focus();
  };
  const { busy, error, submit } = useSubmit(async (form) => {
    if (!run) return;
    let reply: unknown;
    try {
      reply = await accepting(losses, () => run(form));
    } catch (failure) {
      if (!dialog.current) toast.set(`${action.label} failed: ${messageOf(failure)}`);
      if (!(failure instanceof ApiError && failure.losses.length)) throw failure;
      setRefused([...refused, ...failure.losses]);
      return;
    }
    const found = warningsOf(reply);
    // A warning can contain a command to copy, so it stays until the user closes it.
    if (found.length && dialog.current) {
      setWarnings(found);
    } else {
      close();
      toast.set([action.done, ...found].join("; "));
    }
    reloadResources();
  });
  return (
    <dialog
      ref={dialog}
      class={action.preview ? "wide" : ""}
      aria-labelledby="question"
      aria-describedby="effect"
      onCancel={close}
    >
      <form
        onSubmit={submit}
        onChange={(event) => {
          setRefused([]);
          void load(event.currentTarget);
        }}
      >
        <h2 id="question">
          {action.label}: {action.subject}
        </h2>
        <p id="effect" class="muted">
          {action.effect}
        </p>
        {action.children}
        {action.preview && (shown ? shown.view : <Loading />)}
        {!warnings.length && <Consequences all={consequences} />}
        {warnings.map((text) => (
          <Notice key={text} tone="warn" title={`${action.done}, with a warning`} text={text} />
        ))}
        {error && <Notice tone="bad" title="The action failed" text={error} />}
        <div class="inline end">
          <button type="button" onClick={close}>
            {busy || warnings.length || (shown && !run) ? "Close" : (action.dismiss ?? "Cancel")}
          </button>
          {run && (
            <button type="submit" class={action.danger || losses.length ? "danger" : "primary"} aria-disabled={busy}>
              {losses.length ? `${action.label} and accept the loss` : action.label}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

export function Overlays() {
  const action = useStore(pending);
  const text = useStore(toast);
  const { path } = useStore(route);
  useLayoutEffect(() => pending.set(null), [path]);
  useEffect(() => {
    const timer = setTimeout(() => toast.set(""), TOAST_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <>
      {action && <Confirmation action={action} />}
      <div role="status">{text && <p class="toast">{text}</p>}</div>
    </>
  );
}
