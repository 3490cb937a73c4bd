/**
 * Seeded random arguments for every Redis command and data request: the node replies, reports no internal
 * error, and restarts.
 */
import { beforeAll, expect, test } from "bun:test";
import fc from "fast-check";
import { REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import { NO_SESSION } from "../../protocol/messages.ts";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { type Argument, parseSyntax } from "../../src/redis/syntax.ts";
import { eventually, within } from "../support/eventually.ts";
import { anyRequest } from "../support/protocol/arbitraries.ts";
import { askNode } from "../support/raw-connection.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { commandPaths } from "./command-paths.ts";
import { COMMAND_SAMPLES, type CommandSample } from "./command-samples.ts";
import { createKey } from "./key-types.ts";

const SEED = testSeed("random commands");
const ROUNDS = rounds(1, 2);
const LEADERLESS = ["lww", "siblings", "counter"] as const;
const INTERNAL = /^-.*(internal|unexpected (?!symbol)|TypeError|RangeError)/im;
/**
 * With valid arguments, these commands delay or suppress replies by design. They get only words that are
 * invalid for them.
 */
const SILENCING = new Set(["client|pause", "client|reply", "wait"]);

const KEYS = ["{t}a", "{t}b", "other", ""];
const INTEGERS = [0n, 1n, 3n, 4n, 14n, 16n, 31n, 32n, 48n, 53n, 63n, 64n]
  .flatMap((bits) => [2n ** bits - 1n, 2n ** bits, -(2n ** bits)])
  .map(String);
const TEXTS = [
  ...["", " ", "\x00", "\xff\xfe", "a\r\nb", "x".repeat(70_000)],
  ..."1.5 1e400 1e-400 nan inf -inf 0x10 +1 -0 * [ [^ \\ {} > < # ~ % & +@ | u8 i64 u64 #1 __proto__ constructor".split(
    " ",
  ),
];

/** With three nodes, requests also pass through the codecs between nodes. */
const cluster = sharedCluster({ shards: 4 });
const node = () => cluster().nodes[0]!;
beforeAll(async () => {
  const client = await cluster().connect();
  for (const conflicts of LEADERLESS) await client.createKeyspace(conflicts, { mode: "quorum", conflicts });
});

const pick = <T>(random: Random, items: readonly T[]): T => items[random.below(items.length)]!;
const anyWord = (random: Random) => pick(random, pick(random, [INTEGERS, TEXTS]));

/** Words that follow the declared syntax of an argument, with extreme values. */
function wordsOf(random: Random, argument: Argument): string[] {
  const { type, token, isOptional, isMultiple, arguments: parts = [] } = argument;
  if (isOptional && random.below(2) === 0) return [];
  const words = token === undefined ? [] : [token];
  if (type === "oneof") words.push(...wordsOf(random, pick(random, parts)));
  else if (type === "block") words.push(...parts.flatMap((part) => wordsOf(random, part)));
  else if (type === "key") words.push(pick(random, KEYS));
  else if (type === "integer" || type === "unix-time") words.push(pick(random, INTEGERS));
  else if (type !== "pure-token") words.push(anyWord(random));
  return isMultiple && random.below(2) === 0 ? [...words, ...wordsOf(random, argument)] : words;
}

/** A command that follows its syntax, or its valid sample with one argument inserted, replaced or removed. */
function commandOf(random: Random, sample: CommandSample): string[] {
  const { name, row } = sample.command;
  const head = name.split("|");
  if (SILENCING.has(name)) return [...head, pick(random, TEXTS), anyWord(random)];
  if (random.below(2) === 0)
    return [...head, ...parseSyntax(row.syntax ?? "").flatMap((part) => wordsOf(random, part))];
  const words = sample
    .args({ keys: [KEYS[0]!, KEYS[1]!], prefix: "", channel: "c" })
    .map((word) => Buffer.from(word).toString("latin1"));
  const at = head.length + random.below(words.length - head.length + 1);
  return words.toSpliced(
    at,
    random.below(4) === 0 ? 0 : 1,
    ...(random.below(4) === 0 ? [] : [anyWord(random)]),
  );
}

/** A random timeout may be endless. */
async function unblockUntil(replies: Promise<unknown>, clientId: string, what: string): Promise<void> {
  using redis = await RespClient.connect(node().port);
  await eventually(what, async () => {
    await redis.call("CLIENT", "UNBLOCK", clientId);
    return Bun.peek.status(replies) !== "pending";
  });
}

test.each(["0", "1", ...LEADERLESS])("Redis commands in database %s", async (database) => {
  const random = seededRandom(Bun.hash.xxHash32(database, SEED));
  const isRaft = /^\d/.test(database);
  for (let round = 0; round < ROUNDS; round++) {
    // Leaderless keyspaces refuse collections, so one round suffices for those.
    for (const sample of COMMAND_SAMPLES.filter(({ type }) => isRaft || round === 0 || type === "string")) {
      const words = commandOf(random, sample);
      const path = pick(random, ["alone", "alone", "multi", "script"] as const);
      const what = `${JSON.stringify(words.map((word) => word.slice(0, 30)))} ${path}`;
      using redis = await RespClient.connect(node().port);
      const [id] = await redis.pipeline([
        ["CLIENT", "ID"],
        ["HELLO", pick(random, ["2", "3"])],
        ["SELECT", database],
        [database === "counter" ? "INCRBY" : "SET", pick(random, KEYS), pick(random, INTEGERS)],
        ...KEYS.filter(() => isRaft && sample.type !== "string" && random.below(4) > 0).flatMap((key) =>
          createKey(sample.type, key, pick(random, INTEGERS)),
        ),
      ]);
      const commands = commandPaths(KEYS[0]!)[path](words.map((word) => Buffer.from(word, "latin1")));
      const sent = redis.pipeline(commands).catch(String);
      if (sample.command.row.flags.includes("blocking")) await unblockUntil(sent, id!.slice(1), what);
      const replies = await within(what, sent);
      expect([replies].flat().join("\n"), what).not.toMatch(INTERNAL);
      if (!["quit", "client|kill"].includes(sample.command.name)) expect(replies, what).toBeArray();
    }
  }
});

test("requests of the binary protocol", async () => {
  const random = seededRandom(SEED);
  const keyspaces = [undefined, ...(await (await cluster().connect()).listKeyspaces()).map(({ id }) => id)];
  // Valid administrative requests would dismantle the cluster.
  const requests = anyRequest.filter(
    ({ kind }) => !["administration", "keyspaces"].includes(REQUEST_KINDS[kind].target),
  );
  for (const drawn of fc.sample(requests, { seed: SEED, numRuns: 250 * ROUNDS })) {
    // Most requests use a keyspace and a key that exist, so that they get past the first checks.
    const known = {
      keyspace: pick(random, keyspaces),
      key: Buffer.from(pick(random, KEYS)),
      stamp: NO_SESSION,
    };
    const request = random.below(4) === 0 ? drawn : { ...drawn, ...known };
    expect(await askNode(node().port, request), fc.stringify(request)).not.toMatchObject({
      error: "INTERNAL",
    });
  }
});

test("all nodes are alive, and a node replays its log after a crash", async () => {
  for (const { isRunning, lines } of cluster().nodes) {
    expect(isRunning, lines.slice(-30).join("\n")).toBe(true);
    expect(lines.filter((line) => /^\S+ error |refused a peer/.test(line))).toEqual([]);
  }
  await node().kill();
  await node().start();
  await cluster().untilServing();
  await (await cluster().connect()).putMany(KEYS.map((key) => [key, "alive"]));
});
