import { shorten } from "../../lib/printable-text.ts";
import { ACTIVITY_ROUTES } from "./activity-routes.ts";
import { COMMAND_ROUTE } from "./command-route.ts";
import { CONSOLE_ROUTE } from "./console-page.ts";
import { KEY_ROUTES } from "./key-routes.ts";
import { MONITORING_ROUTES } from "./monitoring-routes.ts";
import { NODE_ROUTES } from "./node-routes.ts";
import { openApiRoute } from "./openapi.ts";
import { Problem } from "./problem.ts";
import type { Route } from "./route.ts";
import { SCAN_ROUTE } from "./scan-route.ts";
import { STATUS_ROUTES } from "./status-routes.ts";
import { percentDecode, type Target } from "./target.ts";
import { TRANSACTION_ROUTE } from "./transaction-route.ts";
import { WATCH_ROUTE } from "./watch-route.ts";

export const ROUTES: readonly Route[] = [
  ...KEY_ROUTES,
  SCAN_ROUTE,
  TRANSACTION_ROUTE,
  WATCH_ROUTE,
  COMMAND_ROUTE,
  ...STATUS_ROUTES,
  ...NODE_ROUTES,
  ...ACTIVITY_ROUTES,
  ...MONITORING_ROUTES,
  CONSOLE_ROUTE,
  openApiRoute(() => ROUTES),
];

const BY_PATH: ReadonlyMap<string, readonly Route[]> = Map.groupBy(ROUTES, ({ path }) => path);
/** The paths that end with a key, without that part. */
const KEYED = [...BY_PATH].flatMap(([path, routes]) =>
  path.endsWith("/{key}") ? [{ prefix: path.slice(0, -"{key}".length), routes }] : [],
);

export interface Match {
  /** One for each method. */
  readonly routes: readonly Route[];
  /** The query parameters, with the key of the path as `key`. */
  readonly parameters: Target["query"];
}

/** Finds the routes of a URL. Throws `Problem`. */
export function matchRoutes({ path, query }: Target): Match {
  for (const { prefix, routes } of KEYED) {
    if (query.has("key") && (path === prefix || `${path}/` === prefix)) return { routes, parameters: query };
    if (!path.startsWith(prefix)) continue;
    if (query.has("key") || path === prefix) {
      throw new Problem(
        "BAD_REQUEST",
        `name one key, either as ${prefix}{key} or with ?key=; to list keys, use /v1/keys?prefix=`,
      );
    }
    return { routes, parameters: new Map(query).set("key", percentDecode(path.slice(prefix.length))) };
  }
  const routes = BY_PATH.get(path);
  if (routes !== undefined) return { routes, parameters: query };
  throw new Problem(
    "NO_ROUTE",
    `there is no route ${shorten(path)}; the routes are ${[...BY_PATH.keys()].join(", ")}`,
  );
}
