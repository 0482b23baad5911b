import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { logIn } from "../api/login";
import logo from "../logo.svg";
import { useSubmit } from "../ui/action";
import { Notice, Page } from "../ui/layout";

export function Login() {
  const [withToken, setWithToken] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  const { busy, error, submit } = useSubmit((values) => logIn(Object.fromEntries(values)));
  useLayoutEffect(() => form.current?.querySelector("input")?.focus(), [withToken]);
  return (
    <main class="login">
      <div class="brand">
        <img src={logo} alt="" />
        ring
      </div>
      <form ref={form} class="card" onSubmit={submit}>
        <Page title="Log in" about={`Cluster at ${location.host}`} />
        {withToken ? (
          <label key="token">
            API token
            <input name="token" type="password" autocomplete="off" required />
          </label>
        ) : (
          <>
            <label>
              User name
              <input name="username" autocomplete="username" autocapitalize="none" required />
            </label>
            <label>
              Password
              <input name="password" type="password" autocomplete="current-password" required />
            </label>
          </>
        )}
        {error && <Notice tone="bad" title="The login failed" text={error} />}
        <button type="submit" class="primary" aria-disabled={busy}>
          Log in
        </button>
        <button type="button" class="plain" onClick={() => setWithToken(!withToken)}>
          {withToken ? "Use a password" : "Use an API token"}
        </button>
      </form>
      <small>
        Logged in on the command line? Run <code>ring dashboard</code>.
      </small>
    </main>
  );
}
