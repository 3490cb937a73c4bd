/** Checks on a real node that each command is refused or works, as its row and the reference say. */
import { expect, test } from "bun:test";
import { REFUSED_COMMANDS } from "../../src/redis/commands/refused.ts";
import { cli } from "../support/cli.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { COMMAND_SAMPLES, type CommandSample, LOAD_SAMPLE_CODE } from "./command-samples.ts";
import { createKey } from "./key-types.ts";
import { CREATING_COMMANDS } from "./module-samples.ts";

const cluster = sharedCluster({ nodes: 1, shards: 1, flags: ["--preset", "cluster"] });
const KEYS = ["{t}a", "{t}b"] as const;

/** The commands that a sample needs before it on its connection. */
const BEFORE: Readonly<Record<string, readonly Word[][]>> = {
  ...Object.fromEntries(Object.keys(CREATING_COMMANDS).map((name) => [name, [["DEL", KEYS[0]]]])),
  "ts.deleterule": [["TS.CREATERULE", KEYS[0], KEYS[1], "AGGREGATION", "sum", "10"]],
  exec: [["MULTI"]],
  discard: [["MULTI"]],
  "client|caching": [["CLIENT", "TRACKING", "ON", "OPTIN"]],
};

/** Creates the index that the sample needs, and corrects its `words`. */
async function prepareSearch(connection: RespClient, name: string, words: Word[]): Promise<void> {
  await connection.pipeline([["FLUSHDB"], ...KEYS.map((key) => ["HSET", key, "tag", "x"])]);
  if (name === "ft.create") {
    words.length -= 2;
    return;
  }
  await connection.call(
    ..."FT.CREATE sample SCHEMA tag TAG v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2".split(" "),
  );
  if (name === "ft.aliasdel") await connection.call("FT.ALIASADD", "alias", "sample");
  if (name === "ft.cursor")
    words[3] = /\d+$/.exec(
      await connection.call(..."FT.AGGREGATE sample * WITHCURSOR COUNT 1".split(" ")),
    )![0];
}

async function replyTo({ command, type, keyUses, args }: CommandSample): Promise<string> {
  using connection = await RespClient.connect(cluster().node("n1").port);
  await connection.pipeline([
    ...(command.row.group === "scripting" ? LOAD_SAMPLE_CODE : []),
    ...KEYS.slice(0, keyUses.length).flatMap((key) => createKey(type, key, "7")),
    ...(BEFORE[command.name] ?? []),
  ]);
  const words: Word[] = args({ keys: KEYS, prefix: "{t}", channel: "channel" });
  if (command.row.group === "search") await prepareSearch(connection, command.name, words);
  if (/^cluster\|(replicas|slaves)$/.test(command.name))
    words[2] = /\w{40}/.exec(await connection.call("CLUSTER", "MYID"))![0];
  return await connection.call(...words);
}

test("a refused command replies with the error in its row, and every other command can succeed", async () => {
  // With this preset, SELECT does not create its database.
  expect((await cli(cluster().addresses(), "keyspace", "create", "2", "--colocated")).code).toBe(0);
  const wrong: string[] = [];
  for (const sample of COMMAND_SAMPLES) {
    const { refusal, hasNoEffect } = sample.command.row;
    const expected = refusal !== undefined ? `-${refusal}` : hasNoEffect ? "+OK" : undefined;
    const reply = await replyTo(sample);
    if (expected === undefined ? reply.startsWith("-") : reply !== expected)
      wrong.push(`${sample.text}: ${reply}`);
  }
  expect(wrong).toEqual([]);
});

test("every refused write is in the table that the importer reads", () => {
  const writes = COMMAND_SAMPLES.map(({ command }) => command).filter(
    ({ isWrite, row }) => isWrite && row.refusal !== undefined,
  );
  expect(writes).not.toBeEmpty();
  expect(REFUSED_COMMANDS).toEqual(
    expect.arrayContaining(writes.map(({ name }) => expect.objectContaining({ name }))),
  );
});
