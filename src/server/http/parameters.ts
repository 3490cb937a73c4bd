/** The query parameters of all routes: how each is parsed, and how OpenAPI describes it. */
import { isKeyspaceName, isNodeId } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX, REPLICAS_MAX, SHARDS_MAX } from "../../../protocol/limits.ts";
import type { Consistency } from "../../../protocol/messages.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { durationMs } from "../../lib/duration.ts";
import { shorten } from "../../lib/printable-text.ts";
import { Problem } from "./problem.ts";
import type { Target } from "./target.ts";

interface Parameter<Value> {
  readonly description: string;
  readonly type: "string" | "integer" | "boolean";
  /** Continues "must be". */
  readonly expected: string;
  /** `undefined`: the value is invalid. */
  readonly parse: (bytes: Uint8Array) => Value | undefined;
}

const CONSISTENCIES = ["linearizable", "lease", "stale", "one", "quorum", "all"] as const;

export const PARAMETERS = {
  key: keyParameter("The key. `?key=` can replace this part of the path, also for keys such as `..`."),
  prefix: keyParameter("Only keys with this prefix."),
  start: keyParameter("Only this key and greater ones."),
  after: keyParameter("Only greater keys. Pass the last key received to continue a scan."),
  end: keyParameter("Only smaller keys."),
  limit: {
    description: "The maximum number of keys. Default: no limit.",
    type: "integer",
    expected: "a positive integer",
    parse: (bytes) => positiveInteger(bytes, Number.MAX_SAFE_INTEGER),
  },
  keysOnly: switchParameter("Omit the values."),
  withTypes: switchParameter(
    "By default, only keys that are not strings have a `type`, and no `value`. `1`: give each key a `type`. `0`: list only strings.",
  ),
  initial: switchParameter("Begin with the current keys, and then send a `ready` event."),
  keyspace: {
    description: "The keyspace. Default: `default`.",
    type: "string",
    expected: "the name of a keyspace",
    parse: (bytes) => [fromUtf8(bytes)].find(isKeyspaceName),
  },
  consistency: {
    description: "How current a read must be, or how many replicas of a leaderless keyspace must respond.",
    type: "string",
    expected: `${CONSISTENCIES.join(", ")} or a number from 1 to ${REPLICAS_MAX}`,
    parse: (bytes): Consistency | undefined =>
      CONSISTENCIES.find((name) => name === fromUtf8(bytes)) ?? positiveInteger(bytes, REPLICAS_MAX),
  },
  ttl: {
    description: "The time after which the key expires. Default: never.",
    type: "string",
    expected: "a duration such as 500ms, 60s, 5m, 2h or 1d",
    parse: (bytes) => durationMs(fromUtf8(bytes)),
  },
  node: {
    description: "The node. Default: the one that receives the request.",
    type: "string",
    expected: "the id of a node",
    parse: (bytes) => [fromUtf8(bytes)].find(isNodeId),
  },
  shard: {
    description: "A shard of the Raft group. Default: the system group.",
    type: "integer",
    expected: `a number from 0 to ${SHARDS_MAX - 1}`,
    parse: (bytes) => (fromUtf8(bytes) === "0" ? 0 : positiveInteger(bytes, SHARDS_MAX - 1)),
  },
  redirect: switchParameter("Redirect a request for one key to its leader. Default: set by `--redirect`."),
} as const satisfies Record<string, Parameter<unknown>>;

export type ParameterName = keyof typeof PARAMETERS;
export type Query = { readonly [Name in ParameterName]?: ReturnType<(typeof PARAMETERS)[Name]["parse"]> };

/**
 * Throws `Problem`, also for an unknown parameter: a misspelled `keyspace` must not send a write to the
 * default one.
 */
export function parseQuery(query: Target["query"], allowed: readonly ParameterName[]): Query {
  const parsed: Record<string, unknown> = {};
  for (const [given, bytes] of query) {
    const name = allowed.find((known) => known === given);
    if (name === undefined) {
      throw new Problem(
        "BAD_REQUEST",
        `unknown parameter "${shorten(given)}"; this route takes ${allowed.join(", ") || "none"}`,
      );
    }
    const { parse, expected } = PARAMETERS[name];
    parsed[name] = parse(bytes);
    if (parsed[name] === undefined) {
      throw new Problem("BAD_REQUEST", `${name} must be ${expected}, found "${shorten(fromUtf8(bytes))}"`);
    }
  }
  return parsed;
}

function keyParameter(description: string): Parameter<Uint8Array> {
  return {
    description,
    type: "string",
    expected: `at most ${KEY_BYTES_MAX} bytes`,
    parse: (bytes) => (bytes.length <= KEY_BYTES_MAX ? bytes : undefined),
  };
}

function switchParameter(description: string): Parameter<boolean> {
  const values = new Map(Object.entries({ 1: true, true: true, 0: false, false: false }));
  return {
    description,
    type: "boolean",
    expected: "1, 0, true or false",
    parse: (bytes) => values.get(fromUtf8(bytes)),
  };
}

function positiveInteger(bytes: Uint8Array, max: number): number | undefined {
  const text = fromUtf8(bytes);
  return /^[1-9]\d*$/.test(text) && Number(text) <= max ? Number(text) : undefined;
}
