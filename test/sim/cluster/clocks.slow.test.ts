/**
 * Whole nodes on a virtual clock, some with a wrong wall clock. Keys must expire when their clients expect
 * it: while the clock of one of three nodes is wrong, and after any clock has been wrong.
 */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SEED = testSeed("clocks");
const ROUNDS = Number(process.env.ROUNDS ?? 1);
const SHARDS = 4;
/** Enough for every shard to have some. */
const KEYS = 16;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const SHORT_MS = 3_000;
/** By how much an expiry may be late. */
const LATE_MS = 500;
/** How far a clock that is wrong may be off. */
const ERRORS_MS = [DAY_MS, 400 * DAY_MS, HOUR_MS, 10_000, -HOUR_MS, -DAY_MS];

type Deadline = { readonly expiry: "after" | "at"; readonly expiryMs: number };

class Cluster {
  readonly clock = new VirtualClock();
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];

  constructor(seed: number, nodes: number) {
    this.random = seededRandom(seed);
    const network = new MemoryNetwork(this.clock, this.random);
    const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    this.machines = bootFounders(names, { network, random: this.random, shards: SHARDS });
  }

  get anyMachine(): SimulatedMachine {
    return this.machines[this.random.below(this.machines.length)]!;
  }

  /** Repeats the request, through any node, until it succeeds. */
  async ask(request: ClientRequest): Promise<ClientResponse> {
    const untilMs = this.clock.nowMs() + 20_000;
    for (;;) {
      let answer: Answer | undefined;
      this.anyMachine.execute(request, "forward").then((given) => {
        answer = given;
      });
      await this.clock.until(() => answer !== undefined);
      if (typeof answer === "object" && answer.kind !== "error") return answer;
      if (this.clock.nowMs() > untilMs) throw new Error(`no success: ${JSON.stringify(answer)}`);
      await this.pass(20);
    }
  }

  async put(name: string, deadline: Deadline): Promise<void> {
    for (let i = 0; i < KEYS; i++) {
      const key = utf8(`${name}${i}`);
      const rest = { value: utf8("v"), condition: "always", answersOld: false } as const;
      await this.ask({ kind: "putWith", stamp: NO_SESSION, key, ...rest, ...deadline });
    }
  }

  async write(name: string): Promise<void> {
    for (let i = 0; i < KEYS; i++) {
      const key = utf8(`${name}${i}`);
      await this.ask({ kind: "put", stamp: NO_SESSION, key, value: utf8("v"), condition: "always" });
    }
  }

  /** How many keys with this name there are. */
  async count(name: string): Promise<number> {
    let found = 0;
    for (let i = 0; i < KEYS; i++) {
      const answer = await this.ask({ kind: "get", key: utf8(`${name}${i}`), consistency: "linearizable" });
      if (answer.kind === "value" && answer.value !== undefined && fromUtf8(answer.value) === "v") found++;
    }
    return found;
  }

  /** The earliest and the latest deadline of the keys with this name, in milliseconds from now. */
  async timesLeft(name: string): Promise<readonly [number, number]> {
    const left: number[] = [];
    for (let i = 0; i < KEYS; i++) {
      const ask = { kind: "ttl", key: utf8(`${name}${i}`), consistency: "linearizable" } as const;
      const until = await this.ask({ ...ask, form: "at" });
      const rest = await this.ask({ ...ask, form: "left" });
      if (until.kind !== "integer" || rest.kind !== "integer") throw new Error("no integer");
      left.push(Number(until.value) - this.clock.wallMs(), Number(rest.value));
    }
    return [Math.min(...left), Math.max(...left)];
  }

  pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    return this.clock.until(() => this.clock.nowMs() >= untilMs, ms + 60_000);
  }

  async serves(): Promise<void> {
    const hasLeader = (shard: number) =>
      this.machines.some((machine) => machine.describe(shardId(shard), 0)?.role === "leader");
    await this.clock.until(() => Array.from({ length: SHARDS }, (_, i) => i).every(hasLeader));
    await this.write("first");
  }

  /** Stores keys with deadlines of all kinds, and checks that each expires in time. */
  async expectRightExpiries(what: string): Promise<void> {
    const fromMs = this.clock.nowMs();
    await this.put("until", { expiry: "at", expiryMs: Math.floor(this.clock.wallMs()) + HOUR_MS });
    await this.put("for", { expiry: "after", expiryMs: HOUR_MS });
    const tookMs = this.clock.nowMs() - fromMs;
    expect(await this.count("until"), `${what}: keys that expire at a time in an hour`).toBe(KEYS);
    expect(await this.count("for"), `${what}: keys that live for an hour`).toBe(KEYS);
    for (const name of ["until", "for"]) {
      const [earliest, latest] = await this.timesLeft(name);
      expect(earliest, `${what}: ${name}`).toBeGreaterThan(
        HOUR_MS - tookMs - (this.clock.nowMs() - fromMs) - LATE_MS,
      );
      expect(latest, `${what}: ${name}`).toBeLessThan(HOUR_MS + LATE_MS);
    }
    const shortMs = this.clock.nowMs();
    await this.put("short", { expiry: "after", expiryMs: SHORT_MS });
    const endMs = this.clock.nowMs() + SHORT_MS;
    if (endMs - shortMs < 1.5 * SHORT_MS) {
      await this.pass(shortMs + 0.8 * SHORT_MS - this.clock.nowMs());
      const isEarly = () => this.clock.nowMs() < shortMs + SHORT_MS - LATE_MS;
      if (isEarly()) {
        const found = await this.count("short");
        if (isEarly()) expect(found, `${what}: keys that live for 3 s, before that`).toBe(KEYS);
      }
    }
    await this.pass(endMs + LATE_MS - this.clock.nowMs());
    expect(await this.count("short"), `${what}: keys that live for 3 s, after that`).toBe(0);
  }

  /** Writes to all shards for `ms`, so that all leaders stamp entries. */
  async writeFor(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    while (this.clock.nowMs() < untilMs) {
      await this.write("busy");
      await this.pass(100);
    }
  }
}

for (const how of ["jumps while the node runs", "is wrong when the node starts"] as const) {
  test(`with three nodes, the clock of one ${how}, and every key expires in time`, async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const cluster = new Cluster(SEED + round, 3);
      await cluster.serves();
      const hourMs = cluster.clock.nowMs() + HOUR_MS;
      await cluster.put("old", { expiry: "after", expiryMs: HOUR_MS });
      const errorMs = ERRORS_MS[cluster.random.below(ERRORS_MS.length)]!;
      const machine = cluster.anyMachine;
      const what = `seed ${SEED + round}, ${errorMs} ms`;
      if (how.startsWith("is")) machine.end("killed");
      machine.setWallClock(errorMs);
      if (how.startsWith("is")) machine.boot();
      await cluster.writeFor(SHORT_MS);
      await cluster.expectRightExpiries(`${what}, while the clock is wrong`);
      machine.setWallClock(0);
      await cluster.expectRightExpiries(`${what}, when it is right again`);
      const [earliest, latest] = await cluster.timesLeft("old");
      expect(Math.abs(earliest - (hourMs - cluster.clock.nowMs())), what).toBeLessThan(5_000);
      expect(Math.abs(latest - (hourMs - cluster.clock.nowMs())), what).toBeLessThan(5_000);
      await cluster.pass(60_000);
      for (const name of ["old", "until", "for"]) {
        expect(await cluster.count(name), `${what}: ${name}, a minute later`).toBe(KEYS);
      }
    }
  });
}

test("a leader whose clock is a day ahead does not expire the keys of the next hour", async () => {
  const cluster = new Cluster(SEED, 3);
  await cluster.serves();
  await cluster.put("until", { expiry: "at", expiryMs: Math.floor(cluster.clock.wallMs()) + HOUR_MS });
  cluster.machines
    .find((machine) => machine.describe(shardId(0), 0)?.role === "leader")!
    .setWallClock(DAY_MS);
  await cluster.write("later");
  expect(await cluster.count("until")).toBe(KEYS);
});

test.each([1, 3])(
  "after the clocks of all of %d nodes were ahead, new keys expire in time, also after a restart",
  async (nodes) => {
    for (let round = 0; round < ROUNDS; round++) {
      const cluster = new Cluster(SEED + round, nodes);
      await cluster.serves();
      for (const machine of cluster.machines) machine.setWallClock(DAY_MS);
      await cluster.put("ahead", { expiry: "after", expiryMs: HOUR_MS });
      await cluster.writeFor(SHORT_MS);
      for (const machine of cluster.machines) machine.setWallClock(0);
      await cluster.writeFor(SHORT_MS);
      const what = `seed ${SEED + round}`;
      await cluster.expectRightExpiries(what);
      for (const machine of cluster.machines) machine.end("powerLost");
      for (const machine of cluster.machines) machine.boot();
      await cluster.serves();
      await cluster.expectRightExpiries(`${what}, after a restart`);
      await cluster.pass(60_000);
      for (const name of ["until", "for"]) {
        expect(await cluster.count(name), `${what}: ${name}, a minute later`).toBe(KEYS);
      }
    }
  },
);
