/**
 * A sealed memtable records the applied index of each group, so a restart replays no entry up to that index.
 */
import { expect, test } from "bun:test";
import { ANY_DEADLINE, type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { Answer } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const MEMTABLE_BYTES = 8192;
const SHORT = utf8("v");

const put = (key: string, value: Uint8Array): ClientRequest => ({
  kind: "put",
  stamp: NO_SESSION,
  key: utf8(key),
  value,
  condition: "always",
});

test("the last write of an entry that fills the memtable halfway through survives a restart", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("seal"));
  const network = new MemoryNetwork(clock, random);
  const sizes = { engine: { memtableBytes: MEMTABLE_BYTES } };
  const machine = bootFounders(["n1"], { network, random, shards: 1, sizes })[0]!;
  /** Sends the requests in one turn, after the node has had time to start and to flush. */
  const execute = async (...requests: ClientRequest[]): Promise<Answer[]> => {
    const atMs = clock.nowMs() + 1500;
    await clock.until(() => clock.nowMs() >= atMs);
    const answers = requests.map((request) => machine.execute(request, "forward"));
    await clock.until(() => machine.oldestCall === undefined);
    return Promise.all(answers);
  };
  await execute(put("old", SHORT));
  // A new deadline reads the key, which moves the writes before it from the apply buffer into the memtable.
  const expire = {
    kind: "expire",
    stamp: NO_SESSION,
    key: utf8("old"),
    expiry: "after",
    expiryMs: 1e6,
    condition: ANY_DEADLINE,
    answersOld: false,
  } as const;
  const answers = await execute(put("long", new Uint8Array(MEMTABLE_BYTES)), expire, put("last", SHORT));
  expect(answers).toMatchObject([{ value: true }, { value: true }, { value: true }]);
  await execute();
  machine.end("killed");
  machine.boot();
  expect(await execute({ kind: "get", key: utf8("last"), consistency: "linearizable" })).toMatchObject([
    { value: SHORT },
  ]);
});
