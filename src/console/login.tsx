import type { JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Api } from "./api.ts";
import { Card, Failure } from "./controls.tsx";
import { useAction } from "./use-action.ts";

const IS_ENCRYPTED =
  location.protocol === "https:" || /^(localhost|127\.[\d.]+|\[::1\])$/.test(location.hostname);

/** The password stays in memory: a reload asks for it again. */
export function Login(props: {
  /** The user whose password the node has stopped accepting. */
  readonly refusedUser: string | undefined;
  /** What to do if the cluster has no users yet. */
  readonly advice: string | undefined;
  readonly onLogin: (api: Api) => void;
  readonly onCancel: (() => void) | undefined;
}): JSX.Element {
  const action = useAction();
  const user = useRef<HTMLInputElement>(null);
  const password = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => (props.refusedUser === undefined ? user : password).current?.focus(), []);
  const logIn = async (): Promise<void> => {
    const api = new Api({ user: user.current!.value.trim() || "default", password: password.current!.value });
    // Every user may list the keyspaces, and a stale list needs no majority.
    await api.send("v1/keyspaces", { query: { consistency: "stale" } });
    props.onLogin(api);
  };
  return (
    <Card title="Log in" class="login">
      {props.refusedUser !== undefined ? (
        <p class="notice warning" role="alert">
          The login of {props.refusedUser} is no longer valid: the password has changed, or the user was
          disabled or deleted. Log in as the same user to keep any unsaved input.
        </p>
      ) : (
        !props.onCancel && <p class="muted">{props.advice ?? "This cluster requires a login."}</p>
      )}
      <form class="stack" onSubmit={action.onSubmit(logIn)}>
        <label>
          User
          <input
            ref={user}
            name="username"
            defaultValue={props.refusedUser}
            autocomplete="username"
            autocapitalize="off"
            placeholder="default"
          />
        </label>
        <label>
          Password
          <input ref={password} name="password" type="password" autocomplete="current-password" />
        </label>
        {!IS_ENCRYPTED && (
          <p class="notice warning">This connection is not encrypted, and neither is the password.</p>
        )}
        <Failure error={action.error} />
        <div class="row">
          <button type="submit" class="primary" aria-busy={action.isRunning}>
            Log in
          </button>
          {props.onCancel && (
            <button type="button" onClick={props.onCancel}>
              Cancel
            </button>
          )}
        </div>
      </form>
    </Card>
  );
}
