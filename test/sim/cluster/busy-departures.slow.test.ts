/** Clients that leave, or are killed or paused, while their commands wait for a busy leader. */
import { describe, expect, test } from "bun:test";
import { keyIn } from "../world/several-groups.ts";
import { ask, counterOf, counting, LAYOUTS, type Layout, startBusy } from "./busy-cluster.ts";

const OTHERS = 100;
const KEYS = ["first", "second", "third"].map((name) => keyIn(0, name));
/** WATCH runs alone, so the last command cannot join the batch of the first ones. */
const PIPELINE = [
  counting([KEYS[0]!]),
  ["INCR", KEYS[1]!],
  ["PING"],
  ["WATCH", KEYS[0]!],
  ["INCR", KEYS[2]!],
];

/** Builds a backlog of three seconds, and connects one more client. */
async function startBacklog(name: string, layout: Layout) {
  const busy = await startBusy(name, layout);
  const [client, ...others] = await busy.connect(1 + OTHERS);
  const keys = others.map((_, i) => counterOf(i));
  await busy.finish(ask(client!, [counting([counterOf(OTHERS)])]));
  const replies = Promise.all(others.map((other, i) => ask(other, [counting([keys[i]!])])));
  await busy.cluster.wait(300);
  expect(busy.backlog()).toBeGreaterThan(OTHERS / 2);
  /** Waits for the others, and returns the counters of `PIPELINE`. */
  const drain = async () => {
    expect(new Set((await busy.finish(replies)).flat())).toEqual(new Set(["1"]));
    await busy.cluster.wait(500);
    expect(busy.backlog()).toBe(0);
    expect(new Set(await busy.counters(keys))).toEqual(new Set(["1"]));
    return await busy.counters(KEYS);
  };
  return { ...busy, client: client!, keys, drain };
}

describe.each(LAYOUTS)("%s", (where, layout) => {
  test.each([1, 4])("a storm of retries ends after the surge, with %d groups", async (groups) => {
    const busy = await startBusy(`retries ${where}, ${groups} groups`, { ...layout, groups });
    const { cluster, clock } = busy;
    const script = (client: number) => counting([counterOf(client), counterOf(client, 1)], 20);
    let lastTimeoutMs = 0;
    const call = async (client: number): Promise<void> => {
      for (let attempt = 0; attempt < 3; attempt++) {
        const connection = await cluster.connect(busy.entry);
        const [reply] = await ask(connection, [script(client)], 1000);
        connection.close();
        if (reply !== "no reply") return expect(reply).toMatch(/^[123]$/);
        lastTimeoutMs = clock.nowMs();
      }
    };
    const calls: Promise<void>[] = [];
    const offer = async (perSecond: number, seconds: number): Promise<void> => {
      for (let i = 0; i < perSecond * seconds; i++) {
        calls.push(call(calls.length));
        await cluster.wait(1000 / perSecond);
      }
    };
    const startMs = clock.nowMs();
    await busy.finish(Promise.all((await busy.connect(20)).map((each) => ask(each, [script(-1)]))));
    const peakPerSecond = 20_000 / (clock.nowMs() - startMs);
    await offer(2.5 * peakPerSecond, 3);
    const surgeEndMs = clock.nowMs();
    await offer(peakPerSecond / 2, 7);
    await busy.finish(Promise.all(calls));
    expect(lastTimeoutMs).toBeGreaterThan(0);
    expect(lastTimeoutMs - surgeEndMs).toBeLessThan(5000);
    busy.expectNoElection();
  });

  test("an impatient client does not make the patient ones starve", async () => {
    const { cluster, clock, entry, connect, finish } = await startBusy(`impatient ${where}`, layout);
    const endMs = clock.nowMs() + 10_000;
    const waitsMs: number[] = [];
    const patient = (await connect(60)).map(async (connection, i) => {
      for (let sentMs = clock.nowMs(); sentMs < endMs; sentMs = clock.nowMs()) {
        await ask(connection, [counting([counterOf(i)], 20)]);
        waitsMs.push(clock.nowMs() - sentMs);
      }
    });
    const impatient = async (): Promise<void> => {
      while (clock.nowMs() < endMs) {
        const connection = await cluster.connect(entry);
        await ask(connection, [counting([counterOf(-1)], 20)], 400);
        connection.close();
      }
    };
    await finish(Promise.all([...patient, impatient(), impatient()]));
    const meanMs = waitsMs.reduce((sum, ms) => sum + ms) / waitsMs.length;
    expect(Math.max(...waitsMs) / meanMs).toBeLessThan(2.5);
  });

  test.each([0, 1000])(
    "the writes of a client that closes at once run, after a stall of %d ms",
    async (stallMs) => {
      const { cluster, entry, client, drain } = await startBacklog(`close ${where}, ${stallMs}`, layout);
      void ask(client, PIPELINE);
      if (stallMs > 0) {
        // The node reads the commands before its stall, and the end of the connection after it.
        await cluster.wait(100);
        entry.process!.run(() => entry.pause());
        await cluster.until(() => entry.isPaused);
      }
      client.close("finish");
      await cluster.wait(stallMs);
      entry.resume();
      expect(await drain()).toEqual(["1", "1", "1"]);
    },
  );

  test.each(["finish", "destroy"] as const)(
    "a client that gives up (%s) has its commands cancelled",
    async (how) => {
      const { cluster, client, drain } = await startBacklog(`giving up ${where}, ${how}`, layout);
      void ask(client, PIPELINE);
      await cluster.wait(500);
      client.close(how);
      expect(await drain()).toEqual([undefined, undefined, undefined]);
    },
  );

  test("CLIENT KILL cancels the waiting commands of a client", async () => {
    const { cluster, entry, client, drain, finish } = await startBacklog(`CLIENT KILL ${where}`, layout);
    const [id] = await finish(ask(client, [["CLIENT", "ID"]]));
    void ask(client, PIPELINE);
    await cluster.wait(100);
    expect(await cluster.ask(entry, ["CLIENT", "KILL", "ID", `${id}`])).toBe("1");
    expect(await drain()).toEqual([undefined, undefined, undefined]);
  });

  test("CLIENT PAUSE holds the backlog, which runs afterwards", async () => {
    const { cluster, entry, client, keys, counters, drain } = await startBacklog(
      `CLIENT PAUSE ${where}`,
      layout,
    );
    const replies = ask(client, PIPELINE);
    expect(await cluster.ask(entry, ["CLIENT", "PAUSE", "7000", "WRITE"])).toBe("OK");
    // The scripts that the leader has already got still run.
    await cluster.wait(500);
    const before = await counters(keys);
    expect(before).toContain(undefined);
    await cluster.wait(6000);
    expect(await counters(keys)).toEqual(before);
    expect(await drain()).toEqual(["1", "1", "1"]);
    expect(await replies).toEqual(["1", "1", "PONG", "OK", "1"]);
  });
});
