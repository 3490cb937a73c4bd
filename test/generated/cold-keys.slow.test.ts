/**
 * Every Redis command on keys that are only on the disk has the outcome that it has in memory, and blocks no
 * node.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { type ColdNode, startColdNodes } from "../support/server/cold-node.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { type CommandCase, contentsAndExpiry, execute, prepareKeys } from "./command-outcomes.ts";
import { COMMAND_SAMPLES, LOAD_SAMPLE_CODE } from "./command-samples.ts";

/** MOVE and COPY to another database are no single step. */
const SAMPLES = COMMAND_SAMPLES.filter(
  ({ keyUses, text }) => keyUses.length > 0 && !/^move | DB /.test(text),
);

let warm: MemoryNode;
let cold: ColdNode[];
let clients: RespClient[];

beforeAll(async () => {
  [warm] = (await startMemoryNodes(1, { shards: 4, groups: 4 })) as [MemoryNode];
  cold = await startColdNodes(3, { shards: 4, groups: 4, timings: { tickMs: 50 } });
  clients = await Promise.all([warm, cold[0]!.memory].map(({ port }) => RespClient.connect(port)));
  for (const client of clients) await client.pipeline(LOAD_SAMPLE_CODE);
});
afterAll(async () => {
  for (const client of clients) client.raw.close();
  await Promise.all([warm, ...cold.map(({ memory }) => memory)].map(({ node }) => node.stop()));
});

test.each([
  ["alone", "in one group"],
  ["multi", "in one group"],
  ["script", "in one group"],
  ["alone", "across groups"],
] as const)(
  "%s, %s",
  async (path, place) => {
    // Scripts cannot block, and `execute` does not hide a time to live within the reply of EXEC.
    const excluded = { alone: /^$/, script: / BLOCK /, multi: /^p?ttl / }[path];
    const cases = SAMPLES.filter(({ text }) => !excluded.test(text))
      .filter(({ keyUses }) => place === "in one group" || keyUses.length > 1)
      .map((sample, index): CommandCase => {
        const tag = place === "in one group" ? `{${path} ${index}}` : `${index}`;
        return {
          sample,
          kind: "default",
          keys: [`${tag}a`, `${tag}b`],
          type: sample.type,
          state: "expiring",
          path,
        };
      });
    for (const client of clients) for (const each of cases) await prepareKeys(client, each);
    await Promise.all(cold.map((node) => node.chill()));
    const fetches = cold.reduce((sum, node) => sum + node.fetches, 0);
    const blocking: string[] = [];
    for (const each of cases) {
      const before = cold.map((node) => node.blockingLookups);
      const [inMemory, onDisk] = await Promise.all(
        clients.map(async (client) => [
          await execute(client, each),
          ...(await contentsAndExpiry(client, each.keys)),
        ]),
      );
      expect(onDisk, each.sample.text).toEqual(inMemory);
      if (cold.some((node, i) => node.blockingLookups > before[i]!)) blocking.push(each.sample.text);
    }
    expect(blocking).toEqual([]);
    expect(cold.reduce((sum, node) => sum + node.fetches, 0) - fetches).toBeGreaterThan(cases.length);
  },
  120_000,
);
