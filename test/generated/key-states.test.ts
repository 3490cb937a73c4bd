/**
 * Every client method and Redis command on keys, in every kind of keyspace and every state of the key. The expected results of methods
 * are in `client-samples.ts`; those of commands come from a Redis server.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { Client, FlotillaError } from "../../src/client/client.ts";
import { type RedisServer, startRedisServer } from "../support/server/redis-server.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { recordedWarnings } from "../support/warnings.ts";
import { invoke, type KeySample, keySamples, storedIn } from "./client-samples.ts";
import { COMMAND_SAMPLES, type CommandSample, LOAD_SAMPLE_CODE } from "./command-samples.ts";
import {
  createKeyspaceOf,
  EXPIRES_AT_MS,
  isLive,
  KEYSPACE_KINDS,
  type KeyState,
  type KeyspaceKind,
  prepareKey,
  statesIn,
  VALUE,
} from "./key-states.ts";

const KEY_COMMANDS = COMMAND_SAMPLES.filter(({ keyUses }) => keyUses.length > 0);

const READ_OR_DELETE =
  /^(get|mget|exists|touch|type|strlen|p?ttl|p?expiretime|del|delete|unlink|memory) |^getex <both>$/;
const PUT = /^(set|put) <write> 7$|^(mset|p?setex) /;
/** The samples that leaderless keyspaces must execute. They must refuse the others. */
const SUPPORTED: Partial<Record<KeyspaceKind, readonly RegExp[]>> = {
  lww: [READ_OR_DELETE, PUT, /^(p?expire(at)?|persist|getex|getdel) /],
  siblings: [READ_OR_DELETE, PUT],
  counter: [READ_OR_DELETE, /^(incr|decr)(by)? /],
};
/** A refusal names the setting of the keyspace that causes it. */
const REFUSAL = /\b(raft|leaderless|siblings|counters?)\b/;

/** Flotilla's own commands, as Redis can execute them. */
const ifEqual = (action: string): string[] => [
  "EVAL",
  `if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end redis.call(${action}) return 1`,
  "1",
];
const IN_REDIS: Readonly<Record<string, readonly string[]>> = {
  put: ["SET"],
  delete: ["DEL"],
  cas: ifEqual("'set', KEYS[1], ARGV[2]"),
  cad: ifEqual("'del', KEYS[1]"),
};
/** Of these replies only the type and the sign are compared, since the rest depends on the time or on the storage format. */
const INEXACT = /^(p?ttl|dump|memory|object) /;

/** On a busy machine the client must not repeat a leaderless write: a repeated deletion reports a missing key. */
const TIMEOUTS = { requestTimeoutMs: 30_000, quietMs: 30_000, silenceMs: 30_000 };

const cluster = sharedCluster({ nodes: 3, shards: 2 });
recordedWarnings();
const program = Bun.which("redis-server");
let redis: RedisServer | undefined;
beforeAll(async () => {
  if (program === null) return;
  redis = await startRedisServer(program);
  for (const { port } of [redis, ...cluster().nodes]) {
    using connection = await RespClient.connect(port);
    await connection.pipeline(LOAD_SAMPLE_CODE);
  }
});
afterAll(() => redis?.stop());

describe.each(KEYSPACE_KINDS)("in the keyspace %s", (kind) => {
  let client: Client;
  beforeAll(async () => {
    client = await createKeyspaceOf(await cluster().connect(TIMEOUTS), kind);
  });

  test.each(statesIn(kind))("client methods on a key that is %s", async (state) => {
    const samplesOn = (key: string): Record<string, KeySample[]> => keySamples(key, state);
    const calls = Object.entries(samplesOn("")).flatMap(([method, samples]) =>
      samples.map(async (_, index) => {
        const key = `{${method} ${index} ${state}}`;
        const {
          args,
          result,
          stored = storedIn(state),
          kinds = KEYSPACE_KINDS,
        } = samplesOn(key)[method]![index]!;
        await prepareKey(client, key, state);
        const outcome = await invoke(client, method, args).catch(({ code, message }: FlotillaError) =>
          code === "BAD_REQUEST" && REFUSAL.test(message) ? "refused" : message,
        );
        const expected = kinds.includes(kind) ? [result, ...stored] : ["refused", ...storedIn(state)];
        expect([outcome, await client.getText(key), await client.expiresAt(key)], key).toEqual(expected);
      }),
    );
    await Promise.all(calls);
  });

  test.skipIf(program === null).each(statesIn(kind))("Redis commands on keys that are %s", async (state) => {
    const differences = KEY_COMMANDS.map(async (sample, index) => {
      const tag = `{${kind} ${state} ${index}}`;
      const keys = [`${tag}a`, `${tag}b`] as const;
      await Promise.all(keys.slice(0, sample.keyUses.length).map((key) => prepareKey(client, key, state)));
      const { nodes } = cluster();
      using connection = await RespClient.connect(nodes[index % nodes.length]!.port);
      expect(await connection.call("SELECT", kind)).toBe("+OK");
      const found = [await execute(connection, sample, keys), ...(await contents(connection, keys))];
      const expected = await expectedOf(sample, keys, kind, state);
      return Bun.deepEquals(found, expected)
        ? []
        : [`${sample.text}: ${JSON.stringify({ found, expected })}`];
    });
    expect((await Promise.all(differences)).flat()).toEqual([]);
  });
});

type Keys = readonly [string, string];

/** The reply and the contents of the keys in Redis, where an expired or deleted key is a missing one. */
async function expectedOf(
  sample: CommandSample,
  keys: Keys,
  kind: KeyspaceKind,
  state: KeyState,
): Promise<string[]> {
  using connection = await RespClient.connect(redis!.port);
  const expiry = state === "expiring" ? ["PXAT", `${EXPIRES_AT_MS}`] : [];
  const liveKeys = isLive(state) ? keys.slice(0, sample.keyUses.length) : [];
  for (const key of liveKeys) await connection.call("SET", key, VALUE, ...expiry);
  const isSupported =
    sample.command.name !== "move" && (SUPPORTED[kind]?.some((pattern) => pattern.test(sample.text)) ?? true);
  const reply = isSupported
    ? await execute(connection, sample, keys, IN_REDIS[sample.command.name])
    : "refused";
  return [reply, ...(await contents(connection, keys))];
}

/** The comparable part of the sample's reply. `renamed` replaces the name of the command. */
async function execute(
  connection: RespClient,
  sample: CommandSample,
  keys: Keys,
  renamed?: readonly string[],
): Promise<string> {
  const [name, ...args] = sample.args({ keys, prefix: "", channel: "" });
  const reply = await connection.call(...(renamed ?? [name!]), ...args);
  if (/^-ERR(?!.*unexpected)/.test(reply) && (REFUSAL.test(reply) || sample.error?.test(reply)))
    return "refused";
  return INEXACT.test(sample.text) ? reply.replace(/^([:$])\d.*/s, "$1") : reply;
}

/** The values of the keys and their expiry times. A time that depends on the clock becomes `relative`. */
async function contents(connection: RespClient, keys: Keys): Promise<string[]> {
  const replies = await connection.pipeline(
    keys.flatMap((key) => [
      ["GET", key],
      ["PEXPIRETIME", key],
    ]),
  );
  return replies.map((reply) =>
    /^:\d/.test(reply) && Number(reply.slice(1)) < EXPIRES_AT_MS ? "relative" : reply,
  );
}
