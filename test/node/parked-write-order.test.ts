import { expect, test } from "bun:test";
import { shardId } from "../../protocol/ids.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../protocol/messages.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { testSeed } from "../support/seed.ts";
import { BinaryClient } from "../support/server/binary-client.ts";
import { startColdNodes } from "../support/server/cold-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const KEYS = Array.from({ length: 80 }, (_, i) => `key${i}`);
const WRITES = 300;

/** Blind writes never wait for the disk by themselves, so they would overtake the others. */
function drawWrite(random: Random, index: number): ClientRequest {
  const draw = (): Uint8Array => utf8(KEYS[random.below(KEYS.length)]!);
  const [stamp, key, value] = [NO_SESSION, draw(), utf8(`${index}`)];
  if (index === WRITES - 50) return { kind: "clear", stamp, shard: shardId(0) };
  const writes: readonly ClientRequest[] = [
    { kind: "put", stamp, key, value, condition: "always" },
    { kind: "put", stamp, key, value, condition: "ifAbsent" },
    { kind: "increment", stamp, key, delta: 1000n },
    { kind: "delete", stamp, key },
    { kind: "batch", stamp, entries: [key, draw(), draw()].map((each) => ({ key: each, value })) },
  ];
  return writes[random.below(writes.length)]!;
}

async function outcomeOf(writes: readonly ClientRequest[], isCold: boolean): Promise<unknown> {
  const [node] = await startColdNodes(1, { timings: { tickMs: 5, requestTimeoutMs: 60_000 } });
  const { port, node: server } = node!.memory;
  const [client, binary] = [await RespClient.connect(port), await BinaryClient.connect(port)];
  try {
    await client.call("MSET", ...KEYS.flatMap((key) => [key, "7".repeat(15)]));
    if (isCold) await node!.chill();
    for (const [id, write] of writes.entries()) binary.send(write, id);
    const responses: ClientResponse[] = [];
    for (const _ of writes) {
      const { id, response } = await binary.next();
      responses[id] = response;
      node!.dropPageCache();
    }
    expect(node!.fetches > 0).toBe(isCold);
    return [responses, await client.call("MGET", ...KEYS)];
  } finally {
    for (const { raw } of [client, binary]) raw.close();
    await server.stop();
  }
}

test("pipelined writes of the binary protocol have the same outcome on cold keys as on warm ones", async () => {
  const random = seededRandom(testSeed("writes"));
  const writes = Array.from({ length: WRITES }, (_, index) => drawWrite(random, index));
  expect(await outcomeOf(writes, true)).toEqual(await outcomeOf(writes, false));
});
