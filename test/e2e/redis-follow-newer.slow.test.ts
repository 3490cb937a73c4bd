/**
 * `import --follow` of a Redis 8.8 and a Valkey 9.1 whose clients use the commands and options that Redis 7.4
 * lacks.
 */
import { afterEach, expect, test } from "bun:test";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../support/eventually.ts";
import { expectCopyOf, FollowProcess, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { empty } from "../support/redis-round-trip.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { collectionPipelines } from "../support/server/random/collections.ts";
import {
  countPipelines,
  polygonPipelines,
  redis8StringPipelines,
  valkey9Pipelines,
} from "../support/server/random/newer-commands.ts";
import type { Command } from "../support/server/random/pipeline.ts";
import { referenceShapes } from "../support/server/random/redis8-commands.ts";
import { peerNamed, run, startPeer } from "../support/server/redis-peers.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const SEED = testSeed(import.meta.file);
const PIPELINES = rounds(100, 400);
const MANY_KEYS = 25_000;
const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2 });
afterEach(() => empty(cluster()));

const commandsOf = (...lines: string[]): string[][] => lines.map((line) => line.split(" "));
const library = (name: string): string[] => [
  "FUNCTION",
  "LOAD",
  `#!lua name=${name}\nserver.register_function('${name}', function() return 7 end)`,
];
const MSETEX = commandsOf(
  "MSETEX 2 a 1 b 2 NX EX 5000 EX 6000",
  "MSETEX 2 a 3 b 4 KEEPTTL XX",
  "MSETEX 1 NX XX",
  `MSETEX ${MANY_KEYS} ${Array.from({ length: MANY_KEYS }, (_, i) => `many:${i} v`).join(" ")} EX 5000`,
  `DEL ${Array.from({ length: MANY_KEYS - 2 }, (_, i) => `many:${i + 1}`).join(" ")}`,
);
/** Redis sends these in another form, or with options that Flotilla lacks. */
const STREAMS = commandsOf(
  "XGROUP CREATE s g 0 MKSTREAM",
  ...Array.from({ length: 500 }, (_, i) => `XADD s ${i + 1} f v`),
  "XREADGROUP GROUP g c COUNT 300 NOACK STREAMS s >",
  "XREADGROUP GROUP g c COUNT 150 STREAMS s >",
  "XADD s ACKED MAXLEN ~ 350 LIMIT 1000 * f v",
  // With `MINID ~` and these options, Redis sends its replicas an id below the one that it has trimmed to.
  "XADD s DELREF MAXLEN ~ 80 LIMIT 1000 * f v",
  "XTRIM s DELREF MAXLEN ~ 1 LIMIT 10",
  ...Array.from({ length: 25 }, (_, i) => `XADD trimmed:${Math.max(0, i - 2)} ACKED MINID 5 * f v`),
  "XCFGSET s IDMP-DURATION 1000",
  "XADD s ACKED IDMP producer 1 * f v",
  "XADD s IDMPAUTO producer * f v",
  "XIDMPRECORD s producer 2 500-0",
  "XNACK s g FATAL IDS 2 440 441",
  "XREADGROUP GROUP g d CLAIM 0 COUNT 1 STREAMS s >",
);

interface Source {
  readonly families: readonly ((random: Random) => readonly Command[])[];
  /** What the source runs before the import begins, and after it has caught up. */
  readonly before: readonly Command[];
  readonly after: readonly Command[];
  /** The number of streams for which the import warns of trimming. */
  readonly warnings: number;
}

const SOURCES: Readonly<Record<string, Source>> = {
  "Redis 8.8": {
    // Redis tells no replica of an XDELEX with DELREF that removes only pending ids.
    families: [
      redis8StringPipelines,
      countPipelines,
      collectionPipelines("stream", referenceShapes(["KEEPREF", "ACKED"])),
    ],
    before: [],
    after: [...MSETEX, ...STREAMS],
    warnings: 20,
  },
  "Valkey 9.1": {
    families: [valkey9Pipelines, polygonPipelines],
    before: [library("first")],
    after: [...MSETEX, library("second")],
    warnings: 0,
  },
};

for (const [name, { families, before, after, warnings }] of Object.entries(SOURCES)) {
  const program = peerNamed(name);
  test.skipIf(program === undefined)(`the copy of ${name} has equal data`, async () => {
    const random = seededRandom(SEED);
    await using source = await startPeer(program!, ...SOURCE_OPTIONS);
    await run(source.client, before);
    await using follow = new FollowProcess(cluster(), source.url, "--accept", "altered");
    await follow.caughtUp();
    for (let i = 0; i < PIPELINES; i++)
      for (const next of families)
        await source.client.pipeline(
          next(random).map((words) => words.map((word) => Buffer.from(word, "latin1"))),
        );
    await run(source.client, [...after, ["SET", "last", "1"]]);
    using client = await RespClient.connect(cluster().nodes[0]!.port);
    await eventually(
      "the last write arrives",
      async () => follow.process.exitCode !== null || (await client.call("EXISTS", "last")) === ":1",
      { intervalMs: 200 },
    );
    await follow.complete();
    const named = follow.err.match(/on the key \S+ in database \d+ trims with ACKED/g) ?? [];
    expect([named.length, new Set(named).size]).toEqual([warnings, warnings]);
    expect(follow.out.includes("complete, except for")).toBe(warnings > 0);
    for (const call of commandsOf("FCALL first 0", "FCALL second 0"))
      expect(await client.call(...call)).toBe(await source.client.call(...call));
    // The comparison loads an export into Redis, which refuses such libraries.
    await client.call("FUNCTION", "FLUSH");
    await expectCopyOf(program!, [source], cluster());
  });
}
