import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { messageOf } from "../api/client";
import { logIn, loginError } from "../api/login";
import { useResource } from "../api/resource";
import { startSignOn } from "../api/sso";
import type { Api } from "../api/types";
import logo from "../logo.svg";
import { route } from "../state/route";
import { endedSession } from "../state/session";
import { useStore } from "../state/store";
import { useSubmit } from "../ui/action";
import { Notice, Page } from "../ui/layout";

/** All forms of the page share one message, which belongs to the last attempt. */
function useAttempt(run: (form: FormData) => Promise<void>) {
  return useSubmit((form) => {
    loginError.set("");
    return run(form).catch((error) => loginError.set(messageOf(error)));
  });
}

function SignOn({ option }: { option: Api["LoginOption"] }) {
  const { busy, submit } = useAttempt(() => startSignOn(option));
  const { origin } = new URL(option.dashboard_url);
  useStore(route);
  // The issuer returns only to `dashboard_url`, and that page cannot read the storage of another origin.
  if (origin !== location.origin)
    return (
      <p>
        <a href={option.dashboard_url + location.hash}>
          Log in with {option.rule} at {origin}
        </a>
      </p>
    );
  return (
    <form onSubmit={submit}>
      <button type="submit" class="primary" aria-disabled={busy}>
        Log in with {option.rule}
      </button>
    </form>
  );
}

function Credentials({ primary }: { primary: boolean }) {
  const [withToken, setWithToken] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  const { busy, submit } = useAttempt((values) => logIn(Object.fromEntries(values)));
  useLayoutEffect(() => form.current?.querySelector("input")?.focus(), [withToken]);
  return (
    <form ref={form} onSubmit={submit}>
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
      <button type="submit" class={primary ? "primary" : ""} aria-disabled={busy}>
        Log in
      </button>
      <button type="button" class="plain" onClick={() => setWithToken(!withToken)}>
        {withToken ? "Use a password" : "Use an API token"}
      </button>
    </form>
  );
}

function Methods() {
  // The page ignores a failure, because a login with a password does not need the list.
  const options = useResource<Api["LoginOption"][]>("/login/oidc").data ?? [];
  return (
    <>
      {options.length > 0 && (
        <div class="sign-on">
          {options.map((option) => (
            <SignOn key={option.rule} option={option} />
          ))}
        </div>
      )}
      <Credentials primary={!options.length} />
    </>
  );
}

export function Login() {
  const error = useStore(loginError);
  const ended = useStore(endedSession);
  const advice = ended?.proxied ? "Run `ring login`, then `ring dashboard` again." : "Log in again to continue.";
  return (
    <main class="login">
      <div class="brand">
        <img src={logo} alt="" />
        ring
      </div>
      <div class="card">
        <Page title="Log in" about={`Cluster at ${location.host}`} />
        {error && <Notice tone="bad" title="The login failed" text={error} />}
        {ended && !error && <Notice tone="warn" title="Your session has ended" text={advice} />}
        {!ended?.proxied && <Methods />}
      </div>
      <small>
        Logged in on the command line? Run <code>ring dashboard</code>.
      </small>
    </main>
  );
}
