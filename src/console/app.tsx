/** The frame of the page: navigation, login, and the overview that all views share. */
import type { JSX } from "preact";
import { useCallback, useEffect, useState } from "preact/hooks";
import type { Overview } from "../health/overview.ts";
import { ActivityView } from "./activity/activity-view.tsx";
import { Api, hasCode } from "./api.ts";
import { ClusterView } from "./cluster/cluster-view.tsx";
import { useHistory } from "./cluster/history.ts";
import { Badge, Empty, Failure, Loaded } from "./controls.tsx";
import { sentence, timeOfDay } from "./format.ts";
import { KeysView } from "./keys/keys-view.tsx";
import { mayLeave, mayNavigate } from "./keys/unsaved.ts";
import { linkTo, usePlace } from "./location.ts";
import { Login } from "./login.tsx";
import { NodeView } from "./node/node-view.tsx";
import { SearchView } from "./search/search-view.tsx";
import { type Requested, useRequest } from "./use-request.ts";
import { Health } from "./use-retry.ts";

const POLL_MS = 1000;
/** In the demo, the user waits for an election. */
const DEMO_POLL_MS = 500;
const VIEWS = {
  cluster: "Cluster",
  keys: "Keys",
  search: "Search",
  activity: "Activity",
  node: "Nodes",
} as const;
const HEALTH_WORDS = { ok: "Healthy", warning: "Degraded", critical: "Critical" } as const;

export function App({ isDemo }: { readonly isDemo: boolean }): JSX.Element {
  // `session` changes with the user, which discards the Keys view with everything that was read or typed
  // there.
  const [{ api, session }, setLogin] = useState(() => ({ api: new Api(), session: 0 }));
  const [wantsLogin, setWantsLogin] = useState(false);
  const place = usePlace(mayNavigate);
  const view = (Object.hasOwn(VIEWS, place.view) ? place.view : "cluster") as keyof typeof VIEWS;
  const overview = useRequest(
    useCallback(() => api.json<Overview>("v1/overview"), [api]),
    isDemo ? DEMO_POLL_MS : POLL_MS,
  );
  const history = useHistory(api, overview.value);
  const { value, error } = overview;
  const needsLogin = hasCode(error, "UNAUTHENTICATED");
  const showsLogin = needsLogin || wantsLogin;
  const isDenied = hasCode(error, "DENIED");
  const isOffline = error !== undefined && !needsLogin && !isDenied;
  // A node also denies a host name that it does not serve. No login helps then.
  const lacksPermission = isDenied && error!.message.includes("permission");
  const hasUsers =
    lacksPermission ||
    value?.status.nodes.some(
      ({ status }) => status !== null && (!status.access.isOpen || status.access.users > 1),
    );
  const health = isOffline ? "Offline" : value && HEALTH_WORDS[value.health];
  useEffect(() => {
    document.title = health === undefined ? "Flotilla" : `${health} · Flotilla`;
  }, [health]);

  const switchTo = (next: Api): void => {
    const isSameUser = next.user === (api.user ?? "default");
    setLogin({ api: next, session: isSameUser ? session : session + 1 });
    setWantsLogin(false);
  };
  const content = (): JSX.Element | null => {
    if (showsLogin)
      return (
        <Login
          refusedUser={needsLogin ? api.user : undefined}
          advice={needsLogin && error!.message.includes("--allow-anonymous") ? error!.message : undefined}
          onLogin={switchTo}
          onCancel={needsLogin ? undefined : () => setWantsLogin(false)}
        />
      );
    if (view === "keys") return null;
    if (view === "search") return <SearchView api={api} parameters={place.parameters} />;
    if (isDenied) return lacksPermission ? <Denied error={error!} /> : <Failure error={error} />;
    if (view === "activity") return <ActivityView api={api} />;
    if (view === "cluster")
      return <ClusterView api={api} overview={overview} history={history} isDemo={isDemo} />;
    return (
      <Loaded request={{ ...overview, error: undefined }}>
        {(loaded) => <NodeView api={api} overview={loaded} parameters={place.parameters} />}
      </Loaded>
    );
  };
  return (
    <Health.Provider value={health}>
      <header class="top">
        <a class="brand" href={linkTo("cluster")}>
          <svg viewBox="0 0 24 24" aria-hidden="true">
            <path d="M13 2v13h8zM11 6 4 15h7zM2 17h20l-4 5H6z" />
          </svg>
          Flotilla
        </a>
        <nav aria-label="Views">
          {!showsLogin &&
            Object.entries(VIEWS).map(([name, title]) => (
              <a key={name} href={linkTo(name)} aria-current={name === view ? "page" : undefined}>
                {title}
              </a>
            ))}
        </nav>
        <div class="row">
          {health && <Badge tone={isOffline ? "critical" : value!.health}>{health}</Badge>}
          {api.user !== undefined && !needsLogin && (
            <button type="button" onClick={() => mayLeave() && switchTo(new Api())}>
              Log out {api.user}
            </button>
          )}
          {api.user === undefined && hasUsers && !showsLogin && (
            <button type="button" onClick={() => setWantsLogin(mayLeave())}>
              Log in
            </button>
          )}
        </div>
      </header>
      <main class={isOffline ? "offline" : undefined}>
        {isOffline && <Offline overview={overview} urls={isDemo ? [] : [...history.urls]} />}
        {content()}
        {/* The view stays mounted while a lost login is renewed, because it may hold unsaved input. */}
        {view === "keys" && !wantsLogin && (
          <div key={session} class="view" hidden={needsLogin}>
            <KeysView
              api={api}
              parameters={place.parameters}
              onLoginLost={needsLogin ? undefined : overview.reload}
            />
          </div>
        )}
      </main>
    </Health.Provider>
  );
}

function Denied({ error }: { readonly error: Error }): JSX.Element {
  return (
    <section class="card">
      <Empty>
        {sentence(error.message)}
        <br />
        This view needs the permission <code>+info</code>. <a href={linkTo("keys")}>Browse keys</a> instead.
      </Empty>
    </section>
  );
}

/** If the node that served the page dies, the operator needs the address of another one. */
function Offline(props: {
  readonly overview: Requested<Overview>;
  readonly urls: readonly [node: string, url: string][];
}): JSX.Element {
  const { error, receivedAtMs } = props.overview;
  const urls = props.urls.filter(([, url]) => /^https?:/.test(url));
  return (
    <p class="notice critical" role="alert">
      <strong>{sentence(error!.message)}</strong> Retrying.
      {receivedAtMs !== undefined && ` The figures are from ${timeOfDay(receivedAtMs)}.`}
      {urls.length > 0 && " Open the console of another node:"}
      {urls.map(([node, url]) => (
        <a key={node} class="other" href={`${url}/`}>
          {node}
        </a>
      ))}
    </p>
  );
}
