/** The binary protocol, the client library and HTTP, each beside its own read of a short value. */
import type { Client } from "../../src/client/client.ts";
import type { Nodes } from "../harness/nodes.ts";
import { concurrently } from "../harness/timing.ts";
import { valueAt } from "../load/payloads.ts";
import { type Group, type Load, type Row, rowName } from "./group.ts";

/** Makes request `n`. Resolves to something falsy if the request has failed, or has found nothing. */
type Operation = (target: Target, n: number) => Promise<unknown>;

interface Target {
  readonly client: Client;
  /** Resolves to whether the status is a success. */
  http(method: string, path: string, body?: Uint8Array | object): Promise<boolean>;
  readonly value: Uint8Array;
}

type Operations = Readonly<Record<string, Operation>>;

const KEYS = 100;
const CONCURRENT = 8;
const SIZES = [100, 100_000, 1_000_000];
const YARDSTICK = "get of 100 bytes";

const keyOf = (n: number): string => `key:${n % KEYS}`;
const tenKeys = (n: number): string[] => Array.from({ length: 10 }, (_, i) => keyOf(10 * n + i));
const done = (): boolean => true;

/** These run at all sizes, and the others at the smallest. */
const SIZED_CALLS: Operations = {
  get: ({ client }, n) => client.get(keyOf(n)),
  put: ({ client, value }, n) => client.put(keyOf(n), value),
  exists: ({ client }, n) => client.exists(keyOf(n)),
  "expire, ttl, persist": async ({ client }, n) =>
    (await client.expire(keyOf(n), 1e8)) && (await client.ttl(keyOf(n))) && client.persist(keyOf(n)),
  compareAndSet: ({ client, value }, n) => client.compareAndSet(keyOf(n), value, value),
  "scan of 100 keys only": async ({ client }) =>
    (await Array.fromAsync(client.scan({ prefix: "key:", keysOnly: true }))).length,
};
const CALLS: Operations = {
  "getMany of 10": async ({ client }, n) => (await client.getMany(tenKeys(n))).every(Boolean),
  "batch of 10": ({ client, value }, n) => client.batch(tenKeys(n).map((key) => [key, value])).then(done),
  "putMany of 10": ({ client, value }, n) => client.putMany(tenKeys(n).map((key) => [key, value])).then(done),
  "put, delete": async ({ client, value }, n) => (await client.put(`${n}`, value)) && client.delete(`${n}`),
  increment: ({ client }, n) => client.increment(`count:${n % KEYS}`, 1),
  "scan of 100": async ({ client }) => (await Array.fromAsync(client.scan({ prefix: "key:" }))).length,
  compareAndRun: async ({ client, value }, n) => {
    const key = keyOf(n);
    return (await client.compareAndRun({ compare: [{ key, value }], success: [{ put: key, value }] }))
      .succeeded;
  },
  transaction: ({ client }, n) =>
    client.transaction(async (tx) => tx.put(keyOf(n), (await tx.get(keyOf(n)))!)).then(done),
  "lock, release": async ({ client }, n) => (await client.lock(`lock:${n % KEYS}`)).release().then(done),
  "command GET": ({ client }, n) => client.commandBytes(["GET", keyOf(n)]),
  status: ({ client }) => client.status(),
};
const SIZED_REQUESTS: Operations = {
  GET: ({ http }, n) => http("GET", `/v1/keys/${keyOf(n)}`),
  PUT: ({ http, value }, n) => http("PUT", `/v1/keys/${keyOf(n)}`, value),
  "scan of 100 keys only": ({ http }) => http("GET", "/v1/keys?prefix=key:&keysOnly=1"),
  "command GET": ({ http }, n) => http("POST", "/v1/command", ["GET", keyOf(n)]),
};
const REQUESTS: Operations = {
  "PUT, DELETE": async ({ http, value }, n) =>
    (await http("PUT", `/v1/keys/${n}`, value)) && http("DELETE", `/v1/keys/${n}`),
  "scan of 100": ({ http }) => http("GET", "/v1/keys?prefix=key:"),
  transaction: ({ http }, n) =>
    http("POST", "/v1/transaction", {
      compare: [{ key: keyOf(n), exists: true }],
      success: [{ put: "last", value: `${n}` }],
    }),
  ...Object.fromEntries(
    ["/v1/status", "/metrics", "/readyz"].map((path): [string, Operation] => [
      path,
      ({ http }) => http("GET", path),
    ]),
  ),
};

/** The rows of the library time this process, and the others the node. */
export const INTERFACE_GROUPS: readonly Group[] = [
  ...groupsOf("binary protocol", SIZED_CALLS, CALLS, ({ client }) => client.get("short")),
  ...groupsOf("client library", SIZED_CALLS, CALLS, ({ client }) => client.get("short"), process),
  ...groupsOf("HTTP", SIZED_REQUESTS, REQUESTS, ({ http }) => http("GET", "/v1/keys/short")),
];

function groupsOf(
  name: string,
  sized: Operations,
  others: Operations,
  yardstick: Operation,
  timed?: Load["process"],
): Group[] {
  return SIZES.map((size) => {
    const named = (operations: Operations, requests: number) =>
      Object.entries(operations).map(([text, run]) => ({
        what: rowName(name, size, text, requests === 1),
        run,
        requests,
      }));
    const cases = [
      ...named(sized, CONCURRENT),
      ...(size === SIZES[0] ? named({ ...sized, ...others }, 1) : []),
    ];
    return {
      names: cases.map(({ what }) => what),
      async open({ nodes }, names, stack) {
        const targets = new Map<Nodes, Target>();
        for (const node of Object.values(nodes)) targets.set(node, await targetOf(node, size, stack));
        const loadOf = (node: Nodes, run: Operation, requests: number): Load => {
          let number = 0;
          const send = async (): Promise<void> => {
            const results = await concurrently(requests, () => run(targets.get(node)!, number++));
            if (!results.every(Boolean)) throw new Error("a request has failed, or has found nothing to do");
          };
          return { process: timed ?? node.processes[0]!, requests, next: () => [{ isTimed: true, send }] };
        };
        return cases
          .filter(({ what }) => names.includes(what))
          .map(({ what, run, requests }): Row => {
            const loads = Object.entries(nodes).map(([side, node]) => [side, loadOf(node, run, requests)]);
            const peer = loadOf(nodes.ours!, yardstick, requests);
            return { what, beside: `${name}: ${YARDSTICK}`, loads: Object.fromEntries(loads), peer };
          });
      },
    };
  });
}

async function targetOf(node: Nodes, size: number, stack: DisposableStack): Promise<Target> {
  const client = stack.use(await node.connect({ requestTimeoutMs: 60_000 }));
  const value = valueAt(0, size);
  await client.command(["FLUSHALL"]);
  await client.put("short", valueAt(0, SIZES[0]));
  for (let n = 0; n < KEYS; n++) await client.put(keyOf(n), value);
  const http: Target["http"] = async (method, path, content) => {
    const body = content instanceof Uint8Array ? content : JSON.stringify(content);
    const response = await fetch(`http://127.0.0.1:${node.processes[0]!.httpPort}${path}`, { method, body });
    await response.bytes();
    return response.ok;
  };
  return { client, http, value };
}
