/** Every client method with random arguments, beside valid calls on the same connection. */
import { beforeAll, expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { type Client, FlotillaError } from "../../src/client/client.ts";
import { SIGNATURES } from "../../src/client/signatures.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { testSeed } from "../support/seed.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { clusterSamples, invoke, type KeySample, keySamples } from "./client-samples.ts";
import { createKeyspaceOf, KEYSPACE_KINDS } from "./key-states.ts";

const CALLS_PER_METHOD = Number(process.env.CALLS ?? 60);
/** The errors with which a healthy cluster refuses a call. */
const REFUSALS = [
  "BAD_REQUEST",
  "TOO_LARGE",
  "NOT_AN_INTEGER",
  // The samples of commands use the same key as those of strings.
  "WRONG_TYPE",
  "CROSS_SHARD",
  "CONFLICT",
  "NO_KEYSPACE",
  "SNAPSHOT_GONE",
  "UNSUPPORTED_VERSION",
];
const OPTIONS = ["consistency", "context", "ttlMs", "expiresAtMs", "after", "limit", "shard", "kind"];

const detached = new Uint8Array(4);
detached.buffer.transfer();
/**
 * None of these is an address, so every call stays with the test's node. None is a number of replicas that a
 * call would wait for.
 */
const VALUES: readonly unknown[] = [
  ...[undefined, null, true, false, Symbol("symbol"), () => undefined],
  ...[0, 1, -1, 1.5, 17, 1023, 2 ** 32, Number.MAX_SAFE_INTEGER, Number.NaN, Number.POSITIVE_INFINITY],
  ...[1n, 2n ** 63n - 1n, -(2n ** 63n), 2n ** 64n],
  ...[
    "",
    "5",
    "NX",
    "all",
    "stale",
    "__proto__",
    "constructor",
    "\0\r\n",
    "\ud800",
    "x".repeat(KEY_BYTES_MAX + 1),
  ],
  ...[new Uint8Array(), Uint8Array.of(255, 0, 1), new Uint8Array(KEY_BYTES_MAX).fill(255), detached],
  ...[new ArrayBuffer(2), new Float32Array([1.5]), new DataView(new ArrayBuffer(2))],
  ...[[], ["a", "b"], [1, 2], [null], [["a"]], new Array(2), new Set(["a"]), new Map([["a", 1]])],
  ...[{}, { length: 3 }, Object.create(null), new Date(0), /x/, Promise.resolve("a")],
];

const random = seededRandom(testSeed("client-arguments"));
const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!;
const cluster = sharedCluster({ nodes: 1, shards: 2 });

beforeAll(async () => {
  const client = await cluster().connect();
  for (const kind of KEYSPACE_KINDS) await createKeyspaceOf(client, kind);
});

/** Replaces or adds one part of a well-formed value, so that many calls get past the first check. */
function mutated(value: unknown): unknown {
  if (random.below(4) === 0) return pick(VALUES);
  if (Array.isArray(value)) return mutatedList(value);
  if (value !== undefined && value?.constructor !== Object) return pick(VALUES);
  const options: Record<string, unknown> = { ...value };
  const name = pick([...Object.keys(options), pick(OPTIONS)]);
  return { ...options, [name]: name in options ? mutated(options[name]) : pick(VALUES) };
}

function mutatedList(items: readonly unknown[]): unknown[] {
  const index = random.below(items.length + 1);
  return items.toSpliced(index, 1, mutated(items[index]));
}

function sampleArguments(method: string): readonly unknown[] {
  const onKeys: Record<string, KeySample[]> = keySamples("{sample}", "present");
  const others: Record<string, readonly unknown[]> = clusterSamples(cluster().addresses()[0]!);
  return others[method] ?? pick(onKeys[method]!).args;
}

test.each(["constructor", "__proto__"])("%s, which every object inherits, is not a member", async (name) => {
  using client = await cluster().connect();
  const refusal = { code: "BAD_REQUEST", message: expect.stringContaining(`there is no node ${name}`) };
  await expect(client.drainNode(name)).rejects.toMatchObject(refusal);
  await expect(client.recover(cluster().addresses()[0]!, [nodeId(name)], [])).rejects.toMatchObject(refusal);
});

test.each(Object.keys(SIGNATURES))(
  "%s succeeds or is refused, and disturbs no other call",
  async (method) => {
    // A new client has no sessions yet, so its first writes take another path than later ones.
    using client: Client = await cluster().connect();
    const keyspaces = await Promise.all(KEYSPACE_KINDS.map((kind) => client.keyspace(kind)));
    const counter = `valid calls beside ${method}`;
    const unexpected: string[] = [];
    const callRandomly = (): Promise<unknown> => {
      const [keyspace, args] = [pick(keyspaces), mutatedList(sampleArguments(method))];
      const call = invoke(keyspace, method, args).catch((error: unknown) => {
        if (error instanceof FlotillaError && REFUSALS.includes(error.code)) return;
        unexpected.push(
          `${error} in ${keyspace.keyspaceName} for ${Bun.inspect(args, { compact: true }).slice(0, 200)}`,
        );
      });
      return Promise.all([
        call,
        client.increment(counter).catch((error: unknown) => unexpected.push(`${error}`)),
      ]);
    };
    for (let round = 0; round < 2; round++)
      await Promise.all(Array.from({ length: CALLS_PER_METHOD / 2 }, callRandomly));
    expect(unexpected, cluster().node("n1").lines.slice(-20).join("\n")).toEqual([]);
    expect(await client.getText(counter)).toBe(`${CALLS_PER_METHOD}`);
  },
);
