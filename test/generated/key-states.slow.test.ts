/**
 * Every client method and Redis command on keys, in every kind of keyspace and every state of the key. The
 * expected results of methods are in `client-samples.ts`; those of commands come from a Redis server.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { Client, FlotillaError } from "../../src/client/client.ts";
import { peerNamed } from "../support/server/redis-peers.ts";
import { hasRedis72, REDIS_7, type RedisServer, startRedisServer } from "../support/server/redis-server.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { invoke, type KeySample, keySamples, storedIn } from "./client-samples.ts";
import {
  type CommandCase,
  contentsAndExpiry,
  execute,
  expectedOf,
  isNewer,
  prepareKeys,
  usedKeys,
} from "./command-outcomes.ts";
import { COMMAND_SAMPLES, type CommandSample, LOAD_SAMPLE_CODE } from "./command-samples.ts";
import {
  createKeyspaceOf,
  KEYSPACE_KINDS,
  type KeyState,
  prepareKey,
  RAFT_KINDS,
  REFUSAL,
  statesIn,
} from "./key-states.ts";
import { COLLECTION_TYPES, type KeyType, needsModule } from "./key-types.ts";

const KEY_COMMANDS = COMMAND_SAMPLES.filter(({ keyUses }) => keyUses.length > 0);
const PATHS = ["alone", "multi", "script"] as const;

/**
 * On a busy machine the client must not repeat a leaderless write: a repeated deletion reports a missing key.
 */
const TIMEOUTS = { quietMs: 30_000 };

const cluster = sharedCluster({ nodes: 3, shards: 2 });
const newerProgram = peerNamed("Redis 8.8");
let redis: RedisServer | undefined;
let newerRedis: RedisServer | undefined;
beforeAll(async () => {
  if (REDIS_7 === null) return;
  redis = await startRedisServer(REDIS_7);
  newerRedis = newerProgram && (await startRedisServer(newerProgram.path));
  for (const { port } of [redis, ...cluster().nodes]) {
    using connection = await RespClient.connect(port);
    await connection.pipeline(LOAD_SAMPLE_CODE);
  }
});
afterAll(() => Promise.all([redis?.stop(), newerRedis?.stop()]));

/** The keys to check after the crash in the last test. */
const written: [keyspace: string, keys: string[]][] = [];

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

  const isRaft = (RAFT_KINDS as readonly string[]).includes(kind);
  const kindIndex = KEYSPACE_KINDS.indexOf(kind);

  /** Runs each sample on keys of the types that `typesFor` returns, and compares the outcome with Redis. */
  async function compare(
    title: string,
    state: KeyState,
    typesFor: (sample: CommandSample, index: number) => readonly KeyType[],
  ): Promise<void> {
    const cases = KEY_COMMANDS.flatMap((sample, index) =>
      typesFor(sample, index).map((type): CommandCase => {
        const tag = `{${kind} ${title} ${type} ${index}}`;
        // The three kinds of Raft keyspace together send a command on collections in every way.
        // Redis 7.2 refuses the option BLOCK in scripts.
        const paths = sample.text.includes(" BLOCK ") ? PATHS.slice(0, -1) : PATHS;
        const path =
          isRaft && sample.type !== "string" ? paths[(index + kindIndex) % paths.length]! : "alone";
        return { sample, kind, keys: [`${tag}a`, `${tag}b`], type, state, path };
      }),
    )
      .filter(({ sample, type }) => hasRedis72 || (type === "string" && sample.type === "string"))
      // A leaderless keyspace must refuse these commands, so Redis need not execute them.
      .filter(({ sample }) => !isRaft || !needsModule(sample.type))
      // The newer server describes a stream with more fields.
      .filter(({ sample, type }) => !isNewer(sample) || (newerRedis !== undefined && type !== "stream"));
    if (isRaft && state === "expiring")
      written.push([kind, cases.filter(({ sample }) => sample.command.isWrite).flatMap(usedKeys)]);
    const differences = cases.map(async (each, index) => {
      const { nodes } = cluster();
      using connection = await RespClient.connect(nodes[index % nodes.length]!.port);
      expect(await connection.call("SELECT", kind)).toBe("+OK");
      if (isRaft) await prepareKeys(connection, each);
      else await Promise.all(usedKeys(each).map((key) => prepareKey(client, key, state)));
      const reply = await execute(connection, each);
      const stored = await contentsAndExpiry(connection, each.keys);
      using reference = await RespClient.connect((isNewer(each.sample) ? newerRedis : redis)!.port);
      const [found, expected] = [[reply, ...stored], await expectedOf(reference, each)];
      return Bun.deepEquals(found, expected)
        ? []
        : [`${each.sample.text} on a ${each.type}, ${each.path}: ${JSON.stringify({ found, expected })}`];
    });
    expect((await Promise.all(differences)).flat()).toEqual([]);
  }

  test.skipIf(REDIS_7 === null).each(statesIn(kind))("Redis commands on keys that are %s", (state) =>
    compare(state, state, ({ type }) => {
      // To save time, commands on collections meet all states only in the default keyspace.
      if (type !== "string" && kind !== "default" && state !== (isRaft ? "expiring" : "present")) return [];
      return [isRaft ? type : "string"];
    }),
  );

  // Leaderless keyspaces hold only strings.
  if (!isRaft) return;
  test.skipIf(!hasRedis72)("Redis commands on keys of another type", () =>
    compare("other", "expiring", (sample, index) => {
      const others = COLLECTION_TYPES.filter((type) => type !== sample.type);
      if (kind !== "default") return [others[(index + kindIndex) % others.length]!];
      if (sample.type !== "string") return ["string"];
      return sample.command.row.group === "generic" ? others : [];
    }),
  );
});

test.skipIf(REDIS_7 === null)("what the commands wrote survives a crash of all nodes", async () => {
  const { nodes } = cluster();
  const readAll = () =>
    Array.fromAsync(written, async ([kind, keys]) => {
      using connection = await RespClient.connect(nodes[0]!.port);
      await connection.call("SELECT", kind);
      return await contentsAndExpiry(connection, keys);
    });
  const before = await readAll();
  await Promise.all(nodes.map((node) => node.kill()));
  await Promise.all(nodes.map((node) => node.start()));
  await cluster().untilServing();
  expect(await readAll()).toEqual(before);
});
