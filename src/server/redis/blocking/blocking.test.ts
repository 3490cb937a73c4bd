import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { pipelineOf } from "../../../../protocol/client/local-pipeline.ts";
import { VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { sendCommands } from "../../../../test/support/server/random/compare.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { stallFreeClock } from "../../../../test/support/server/stall-free-clock.ts";
import type { Clock } from "../../../env/env.ts";
import { BlockedCommand } from "./blocked-command.ts";

let nodes: MemoryNode[] = [];
let isStretching = false;
afterEach(() => {
  // A node that stops waits for the sweep of its connections, whose timer has one of the stretched durations.
  isStretching = false;
  return Promise.all(nodes.map(({ node }) => node.stop()));
});

/** A connection to a node. Replies are RESP without type bytes and lengths. */
async function connect(index: number) {
  const raw = await RawClient.connect(nodes[index % nodes.length]!.port);
  const send = async (...lines: string[]) =>
    (
      await sendCommands(
        raw,
        lines.map((line) => line.split(" ")),
      )
    )
      .map((reply) =>
        reply
          .replace(/^[$*]-1/, "nil")
          .replace(/[$*]\d+\r\n|^[:+]/g, "")
          .replaceAll("\r\n", " ")
          .trim(),
      )
      .join(", ");
  return Object.assign(send, { raw });
}

async function blockedCount(): Promise<number> {
  const control = await connect(0);
  const count = (await control("CLIENT LIST")).match(/flags=b/g)?.length ?? 0;
  control.raw.close();
  return count;
}

/** Resolves when the command has blocked. */
async function block(index: number, ...lines: string[]) {
  const before = await blockedCount();
  const client = await connect(index);
  const id = await client("CLIENT ID");
  const reply = client(...lines).catch(() => "closed");
  await eventually("the client blocks", async () => (await blockedCount()) > before);
  return { client, id, reply };
}

/**
 * Keeps the timers of these durations from firing. A woken waiter loses its turn after 100 ms, and a write
 * waits 250 ms for it. A busy machine can exceed both.
 */
function stretchTimers(clock: Clock, ...durationsMs: number[]): void {
  const timer = clock.timer.bind(clock);
  isStretching = true;
  spyOn(clock, "timer").mockImplementation((ms, callback) => {
    if (!durationsMs.includes(ms)) return timer(ms, callback);
    const repeat = () => {
      if (isStretching) current = timer(ms, repeat);
      else callback();
    };
    let current = timer(ms, repeat);
    return { cancel: () => current.cancel() };
  });
}

describe.each([1, 3])("on %i nodes", (count) => {
  const start = async (clock = stallFreeClock()) => {
    nodes = await startMemoryNodes(count, { shards: 64, groups: 1, clock, server: { stopMsMax: 200 } });
    return connect(0);
  };

  test.each([
    ["BLPOP q 0", "RPUSH q a b c; DEL q", "3, 0", "q a; q b; q c"],
    ["BLPOP q 0", "RPUSH q a b c d; LPOP q; LPOP q", "4, d, nil", "q a; q b; q c"],
    ["BRPOP q 0", "RPUSH q a b c; SET other 1; SET q v", "3, OK, OK", "q c; q b; q a"],
    [
      "BLPOP q 0",
      "RPUSH q a b c; MULTI; INCR n; DEL q; EXEC",
      "3, OK, QUEUED, QUEUED, :1 :0",
      "q a; q b; q c",
    ],
    ["BLPOP q 0", "RPUSH q a b c; EVAL return(redis.call('del',KEYS[1])) 1 q", "3, 0", "q a; q b; q c"],
    ["BLMOVE q to LEFT RIGHT 0", "RPUSH q a b c; LTRIM q 1 0; LLEN to", "3, OK, 3", "a; b; c"],
    ["BZPOPMIN q 0", "ZADD q 1 a 2 b 3 c; ZREM q a b c", "3, 0", "q a 1; q b 2; q c 3"],
    ["XREAD BLOCK 0 STREAMS s $", "XADD s 1 f v; DEL s", "1-0, 1", "s 1-0 f v; s 1-0 f v; s 1-0 f v"],
    [
      "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >",
      "XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XTRIM s MAXLEN 0",
      "1-0, 2-0, 3-0, 3",
      "s 1-0 f v; s 2-0 f v; s 3-0 f v",
    ],
  ])("the clients in %s are served within the pipeline %s", async (wait, pipeline, replies, served) => {
    const clock = stallFreeClock();
    const redis = await start(clock);
    await redis("XGROUP CREATE s g 0 MKSTREAM");
    (await block(1, wait)).client.raw.close();
    await eventually("the first client has left", async () => (await blockedCount()) === 0);
    const waiters = [];
    for (let i = 0; i < 3; i++) waiters.push(await block(i, wait));
    stretchTimers(clock, 100, 250);
    expect(await redis(...pipeline.split("; "))).toBe(replies);
    expect(await Promise.all(waiters.map(({ reply }) => reply))).toEqual(served.split("; "));
  });

  test.each([
    ["BLPOP q 0", "RPUSH q x; DEL q"],
    ["XREAD BLOCK 0 STREAMS q $", "XADD q * f v; XTRIM q MAXLEN 0"],
  ])("clients that repeat %s do not cost a commit for each round of %s", async (wait, round) => {
    const redis = await start();
    for (let i = 0; i < 6; i++) await block(i, ...Array(300).fill(wait));
    using execute = spyOn(nodes[0]!.handler, "execute");
    await redis(...Array(300).fill(round.split("; ")).flat());
    const parts = execute.mock.calls.filter(([sent]) => sent.kind === "call" && !pipelineOf(sent).ticket);
    expect(parts.length).toBeLessThan(50);
  });

  test("a write that adds no entry to a stream does not wake its readers", async () => {
    const redis = await start();
    await redis("XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0");
    const early = await block(0, "XREAD BLOCK 0 STREAMS s s $ 7");
    const late = await block(1, "XREAD BLOCK 0 STREAMS other s $ 5");
    using wake = spyOn(BlockedCommand.prototype, "wake");
    await redis("XREADGROUP GROUP g c STREAMS s >", "XACK s g 1", "EXPIRE s 999", "XDEL s 1", "SET other v");
    await redis("DEL other", "XADD s 3 f v");
    expect(await early.reply).toBe("s 3-0 f v");
    expect(wake).toHaveBeenCalledTimes(1);
    await redis("XADD new 6 f v", "RENAME new s");
    expect(await late.reply).toBe("s 6-0 f v");
  });

  test.each(["99 $ $", "$ 99 $"])("of readers at the ids %s, a pipeline serves all at $", async (ids) => {
    const clock = stallFreeClock();
    const redis = await start(clock);
    const replies = [];
    for (const id of ids.split(" ")) {
      const { reply } = await block(0, `XREAD BLOCK 0 STREAMS s ${id}`);
      if (id === "$") replies.push(reply);
    }
    stretchTimers(clock, 100, 250);
    // The second wake-up waits until the leader has either held or executed the DEL.
    const { wake } = BlockedCommand.prototype;
    let resume: (() => void) | undefined;
    using wakes = spyOn(BlockedCommand.prototype, "wake");
    wakes.mockImplementation(function (this: BlockedCommand, respond) {
      if (wakes.mock.calls.length !== 2) wake.call(this, respond);
      else resume = () => wake.call(this, respond);
    });
    const written = redis("XADD s 1 f v", "DEL s");
    await eventually("both readers are woken", () => resume);
    await Promise.race(replies);
    const other = await connect(0);
    for (let i = 0; i < 3; i++) await other("INCR commits");
    resume!();
    expect(await written).toBe("1-0, 1");
    await other("XADD s 2 f v");
    expect(await Promise.all(replies)).toEqual(["s 1-0 f v", "s 1-0 f v"]);
  });

  test("a pipeline serves the client of each of its queues, also when it is repeated", async () => {
    const clock = stallFreeClock();
    const redis = await start(clock);
    stretchTimers(clock, 100, 250);
    const keys = [..."abcde"];
    for (let round = 0; round < 3; round++) {
      const replies = [];
      for (const [i, key] of keys.entries()) replies.push((await block(i, `BLPOP ${key} 0`)).reply);
      await redis(...keys.flatMap((key) => [`RPUSH ${key} x`, `DEL ${key}`]));
      expect(await Promise.all(replies)).toEqual(keys.map((key) => `${key} x`));
    }
  });

  test("waiters are served in the order of their arrival", async () => {
    const clock = stallFreeClock();
    const redis = await start(clock);
    const waiters = [];
    for (let i = 0; i < 6; i++) waiters.push(await block(i, "BLPOP other q 0"));
    stretchTimers(clock, 100, 250);
    await redis("RPUSH q a b c", "RPUSH q d e f g");
    expect(await Promise.all(waiters.map(({ reply }) => reply))).toEqual(
      [..."abcdef"].map((item) => `q ${item}`),
    );
    expect(await redis("LRANGE q 0 -1")).toBe("g");
  });

  test("a script, a transaction, RENAME and a moved element wake waiters", async () => {
    const redis = await start();
    const last = await block(0, "BLPOP c 0");
    const middle = await block(1, "BRPOPLPUSH b c 0");
    const first = await block(2, "BLMOVE a b LEFT LEFT 0");
    await redis("MULTI", "RPUSH a lost", "DEL a", "EXEC", "SET a text", "DEL a");
    await redis("EVAL redis.call('rpush','new','x')redis.call('rename','new','a') 0");
    expect([await first.reply, await middle.reply, await last.reply]).toEqual(["x", "x", "c x"]);
  });

  test("later commands of a pipeline wait for a blocked one", async () => {
    const redis = await start();
    const { reply } = await block(1, "SET before 1", "BRPOP q 0", "INCR after");
    expect(await redis("MGET before after")).toBe("1 $-1");
    await redis("LPUSH q x");
    expect(await reply).toBe("OK, q x, 1");
  });

  test("a client that has timed out, was unblocked or has left takes no element", async () => {
    const redis = await start();
    expect(await (await connect(1))("BLPOP q 0.02")).toBe("nil");
    const [timeout, error, left] = [
      await block(1, "BLPOP q 0"),
      await block(2, "BLPOP q 0"),
      await block(1, "BLPOP q 0"),
    ];
    const staying = await block(2, "BLPOP q 0");
    expect(
      await redis(`CLIENT UNBLOCK ${timeout.id}`, `CLIENT UNBLOCK ${error.id} ERROR`, "CLIENT UNBLOCK 1"),
    ).toBe("1, 1, 0");
    expect([await timeout.reply, await error.reply]).toEqual([
      "nil",
      "-UNBLOCKED client unblocked via CLIENT UNBLOCK",
    ]);
    left.client.raw.close();
    await eventually("one client waits", async () => (await blockedCount()) === 1);
    await redis("RPUSH q a b");
    expect(await staying.reply).toBe("q a");
    expect(await redis("LRANGE q 0 -1")).toBe("b");
  });

  test("a waiter of two keys leaves the second one to the next waiter", async () => {
    const redis = await start();
    const both = await block(1, "BLPOP a b 0");
    const second = await block(2, "BLPOP b 0");
    await redis("MULTI", "RPUSH b y", "RPUSH a x", "EXEC");
    expect([await both.reply, await second.reply]).toEqual(["a x", "b y"]);
  });

  test("databases have their own waiters", async () => {
    const redis = await start();
    const { reply } = await block(1, "SELECT 1", "BLPOP q 0");
    await redis("RPUSH q zero", "SELECT 1", "RPUSH q one");
    expect(await reply).toBe("OK, q one");
  });
});

test("on the leader's node, a waiter is served before the push is acknowledged", async () => {
  nodes = await startMemoryNodes(1, { server: { stopMsMax: 200 } });
  const redis = await connect(0);
  await block(0, "BLMOVE b c LEFT LEFT 0");
  await block(0, "BLMOVE a b LEFT LEFT 0");
  expect(await redis("INFO clients")).toContain("blocked_clients:2");
  expect(await redis("RPUSH a x", "EXISTS a b c")).toMatch(/^1, /);
  expect(await redis("LRANGE c 0 -1")).toBe("x");
});

test.each([
  ["one client has lost its turn", 1, 250],
  ["its own time limit", 3, 100],
])("a pipeline waits for clients that never return only until %s", async (_, count, stoppedMs) => {
  const clock = stallFreeClock();
  nodes = await startMemoryNodes(1, { clock, server: { stopMsMax: 200 } });
  const redis = await connect(0);
  for (let i = 0; i < count; i++) await block(0, "BLPOP q 0");
  using wake = spyOn(BlockedCommand.prototype, "wake").mockImplementation(() => {});
  stretchTimers(clock, stoppedMs);
  expect(await redis("RPUSH q a", "LPOP q")).toBe("1, a");
  expect(wake).toHaveBeenCalled();
});

test("steps that leave the new elements in place share a request, although a client waits", async () => {
  const clock = stallFreeClock();
  nodes = await startMemoryNodes(1, { clock, server: { stopMsMax: 200 } });
  const redis = await connect(0);
  const { reply } = await block(0, "BLPOP q 0");
  // With a clock that stands still, no time limit ends the pipeline.
  using _ = spyOn(clock, "nowMs").mockReturnValue(clock.nowMs());
  const script = "EVAL return(redis.call('rpush',KEYS[1],'b')) 1 q";
  expect(await redis("RPUSH q a", "LTRIM q 0 9", "EXPIRE q 99", script, "RPUSH q c")).toBe("1, OK, 1, 2, 3");
  expect(await reply).toBe("q a");
});

test("waiters are served by the next leader", async () => {
  const all = await startMemoryNodes(3, { server: { stopMsMax: 200 } });
  nodes = all;
  await (await connect(0))("SET ready 1");
  const port = Number((await (await connect(0))("SENTINEL get-master-addr-by-name any")).split(" ")[1]);
  nodes = all.filter((node) => node.port !== port);
  const waiters = [];
  for (let i = 0; i < 4; i++) waiters.push(await block(i, "BLPOP q 0"));
  await all.find((node) => node.port === port)!.node.stop();
  await (await connect(0))("RPUSH q a b c d");
  expect((await Promise.all(waiters.map(({ reply }) => reply))).sort()).toEqual(["q a", "q b", "q c", "q d"]);
});

test("an element of the largest size moves between lists", async () => {
  nodes = await startMemoryNodes(3, { timings: {}, server: { stopMsMax: 200 } });
  const redis = await connect(0);
  const element = "x".repeat(VALUE_BYTES_MAX);
  await redis(`RPUSH a ${element}`);
  expect((await redis("BLMOVE a b LEFT LEFT 0")).length).toBe(element.length);
  expect(await redis("LLEN a", "LLEN b")).toBe("0, 1");
});
