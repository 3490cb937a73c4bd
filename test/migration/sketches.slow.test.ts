/** Sketches in `import --follow`. Another node plays the part of Redis' module. */
import { expect, test } from "bun:test";
import type { CommandArgument } from "../../src/client/client.ts";
import { formsOf } from "../../src/migration/import/follow/command-forms.ts";
import { wordsOf } from "../../src/migration/import/follow/units.ts";
import { expectEnd, flotilla } from "../support/in-process-cli.ts";
import { startNode, stateOf, type TestNode } from "../support/module-keys.ts";
import { scriptedPrimary } from "../support/server/scripted-primary.ts";

const EMPTY_SNAPSHOT = Buffer.from(`REDIS0011\xff${"\0".repeat(8)}`, "latin1");
const ITEMS = Array.from({ length: 1234 }, (_, at) => `item ${at}`);
const COUNTED = ITEMS.flatMap((item, at) => [item, 1 + (at % 7)]);

async function run({ client }: TestNode, commands: readonly CommandArgument[][]): Promise<void> {
  for (const command of commands) await client.commandBytes(command);
}

const SMALL_LIST = ["TOPK.RESERVE", "k", 5, 8, 2, 0.9];
/** The source has other `cf-*` settings. */
const OTHER_FILTER = ["CF.RESERVE", "k", 4096, "BUCKETSIZE", 4];

test.each<[string, string, CommandArgument[][], CommandArgument[][]]>([
  ["TOPK.ADD", "TopK-TYPE", [], [SMALL_LIST, ["TOPK.ADD", "k", ...ITEMS]]],
  ["TOPK.INCRBY", "TopK-TYPE", [], [SMALL_LIST, ["TOPK.INCRBY", "k", ...COUNTED]]],
  ["CF.ADD", "MBbloomCF", [OTHER_FILTER], [["CF.ADD", "k", "a"]]],
  ["CF.INSERTNX", "MBbloomCF", [OTHER_FILTER], [["CF.INSERTNX", "k", "ITEMS", ...ITEMS]]],
])("after %s, the cut-over corrects the copy, or names the key", async (_, type, hidden, stream) => {
  await using source = await startNode();
  await using copy = await startNode({ shards: 2, groups: 2 });
  await run(source, [...hidden, ...stream]);
  const stored = { key: "k", type, payload: undefined as Uint8Array | undefined };
  using primary = scriptedPrimary(EMPTY_SNAPSHOT, stream, undefined, [stored]);
  const follow = () => flotilla(copy, ["import", primary.url, "--follow"]);
  expectEnd(await follow(), 1, /cannot check key "k"/);
  expect(await stateOf(copy.client)).not.toEqual(await stateOf(source.client));
  stored.payload = await source.client.commandBytes<Uint8Array>(["DUMP", "k"]);
  expectEnd(await follow(), 0);
  expect(await stateOf(copy.client)).toEqual(await stateOf(source.client));
});

/** Without decay, a Top-K list needs no random numbers. */
const EXACT_LIST = "TOPK.RESERVE k 5 8 2 1";

test.each<[string, string | undefined, readonly (string | number)[]]>([
  ["BF.MADD k", undefined, ITEMS],
  ["BF.INSERT k CAPACITY 700 ITEMS", undefined, ITEMS],
  ["CF.INSERT k CAPACITY 700 ITEMS", undefined, ITEMS],
  ["CF.INSERTNX ITEMS items", undefined, ITEMS],
  ["CMS.INCRBY k", "CMS.INITBYDIM k 100 3", COUNTED],
  ["TOPK.ADD k", EXACT_LIST, ITEMS],
  ["TOPK.INCRBY k", EXACT_LIST, COUNTED],
  ["TDIGEST.ADD k", "TDIGEST.CREATE k", [...ITEMS.keys()]],
])("a long %s is divided into commands with the same effect", async (start, creation, items) => {
  await using whole = await startNode();
  await using divided = await startNode();
  const head = start.split(" ");
  const command = wordsOf(...head, ...items);
  const pieces = formsOf(head[0]!, command, 0);
  const wordsPerItem = items.length / ITEMS.length;
  expect(pieces.map(({ length }) => (length - head.length) / wordsPerItem)).toEqual([500, 500, 234]);
  const setup = creation === undefined ? [] : [creation.split(" ")];
  await run(whole, [...setup, [...command]]);
  await run(divided, [...setup, ...pieces.map((piece) => [...piece])]);
  expect(await stateOf(divided.client)).toEqual(await stateOf(whole.client));
});
