import { expect, test } from "bun:test";
import type { Clock, Timer } from "../env/env.ts";
import { seededRandom } from "../lib/prng.ts";
import type { Driver, RequestKind } from "./driver.ts";
import { Recorder } from "./recorder.ts";
import { Runner } from "./runner.ts";
import { KeySpace, LoadSource, Workload, type WorkSource } from "./workload.ts";

/** A clock that moves only when it is advanced. Its timers fire in order. */
class VirtualClock implements Clock {
  #nowMs = 1000;
  #timers: { atMs: number; callback: () => void }[] = [];

  nowMs(): number {
    return this.#nowMs;
  }
  wallMs(): number {
    return this.#nowMs;
  }
  timer(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.push(timer);
    return { cancel: () => void this.#timers.splice(this.#timers.indexOf(timer), 1) };
  }
  endOfTurn(callback: () => void): void {
    this.timer(0, callback);
  }
  advance(byMs: number): void {
    const untilMs = this.#nowMs + byMs;
    for (;;) {
      const next = this.#timers.reduce((a, b) => (b.atMs < a.atMs ? b : a), {
        atMs: Number.POSITIVE_INFINITY,
        callback: () => {},
      });
      if (next.atMs > untilMs) break;
      this.#timers.splice(this.#timers.indexOf(next), 1);
      this.#nowMs = next.atMs;
      next.callback();
    }
    this.#nowMs = untilMs;
  }
}

/** A server in virtual time. It answers after `serviceMs`, but not during the stall. */
class StallingServer implements Driver {
  readonly redirects = 0;
  readonly retries = 0;
  readonly submitted: { kind: RequestKind; key: number; atMs: number }[] = [];
  readonly #clock: VirtualClock;
  readonly #stall: { readonly fromMs: number; readonly toMs: number };
  readonly #serviceMs: number;
  runner!: Runner;
  outstanding = 0;
  outstandingMax = 0;
  fails = false;

  constructor(clock: VirtualClock, serviceMs: number, stall = { fromMs: 0, toMs: 0 }) {
    this.#clock = clock;
    this.#serviceMs = serviceMs;
    this.#stall = stall;
  }
  async open(): Promise<void> {}
  close(): void {}
  submit(client: number, kind: RequestKind, key: number): void {
    const now = this.#clock.nowMs();
    this.submitted.push({ kind, key, atMs: now });
    this.outstandingMax = Math.max(this.outstandingMax, ++this.outstanding);
    const readyMs = now + this.#serviceMs;
    const { fromMs, toMs } = this.#stall;
    const answerMs = readyMs >= fromMs && readyMs < toMs ? toMs : readyMs;
    this.#clock.timer(answerMs - now, () => {
      this.outstanding--;
      if (this.fails) this.runner.failed(client, "OVERLOADED", "too much", this.#clock.nowMs());
      else this.runner.succeeded(client, true, this.#clock.nowMs());
    });
  }
}

interface Setup {
  readonly clock: VirtualClock;
  readonly server: StallingServer;
  readonly runner: Runner;
  readonly recorder: Recorder;
}

function setUp(clients: number, serviceMs: number, stall?: { fromMs: number; toMs: number }): Setup {
  const clock = new VirtualClock();
  const server = new StallingServer(clock, serviceMs, stall);
  const runner = new Runner({ driver: server, clock, clients });
  server.runner = runner;
  const recorder = new Recorder();
  recorder.begin(clock.nowMs());
  return { clock, server, runner, recorder };
}

function reads(): WorkSource {
  return new Workload("get", new KeySpace(10), seededRandom(1));
}

/** Runs for `forMs`, then stops and waits for the answers. */
async function run({ clock, runner, recorder }: Setup, source: WorkSource, forMs: number, rate?: number) {
  const { done } = runner.start({ source, recorder, rate });
  clock.advance(forMs);
  recorder.end(clock.nowMs());
  runner.stop();
  clock.advance(10_000);
  await done;
  return recorder.summary();
}

test("closed loop: each client has exactly one request in flight", async () => {
  const setup = setUp(4, 2);
  const summary = await run(setup, reads(), 1000);
  expect(setup.server.outstandingMax).toBe(4);
  expect(summary.opsPerSecond).toBe(2000);
  expect(summary.p50).toBeCloseTo(2, 2);
});

test("open loop: operations start at the given rate, with any number of clients", async () => {
  const setup = setUp(64, 2);
  const summary = await run(setup, reads(), 1000, 500);
  expect(summary.succeeded).toBe(501);
  expect(setup.server.outstandingMax).toBeLessThanOrEqual(2);
  expect(summary.p50).toBeCloseTo(2, 2);
  expect(summary.max).toBeCloseTo(2, 2);
});

test("a stall of a second shows in every delayed operation, in the open loop only", async () => {
  // The clock starts at 1000, so the server stalls in the second half of the two seconds.
  const stall = { fromMs: 2000, toMs: 3000 };
  const closed = await run(setUp(64, 1, stall), reads(), 2000);
  expect(Math.abs(closed.max - 1000)).toBeLessThan(2);
  expect(closed.p99).toBeLessThan(2);

  const open = await run(setUp(64, 1, stall), reads(), 2000, 1000);
  expect(open.succeeded).toBe(2001);
  // Half of the operations became due during the stall. Their delays range evenly from a second down to zero.
  expect(open.p50).toBeLessThan(20);
  expect(open.p99).toBeGreaterThan(950);
  expect(open.max).toBeGreaterThan(990);
});

test("in the open loop, latencies count from the due time, even if no client was idle then", async () => {
  // One client with 10 ms per operation can do 100 per second, but 200 are due.
  const setup = setUp(1, 10);
  const summary = await run(setup, reads(), 1000, 200);
  expect(summary.opsPerSecond).toBe(100);
  expect(summary.max).toBeGreaterThan(900);
  expect(summary.errors).toBe(0);
});

test("operations that are still waiting some time after the end are errors", async () => {
  const setup = setUp(1, 10);
  const summary = await run(setup, reads(), 1000, 10_000);
  expect(summary.errorKinds.get("UNANSWERED")!.count).toBe(1);
  const started = summary.errorKinds.get("NOT_STARTED")!.count;
  expect(summary.succeeded + started + 1).toBe(10_001);
});

test("in the closed loop, a client pauses after a failure", async () => {
  const setup = setUp(2, 1);
  setup.server.fails = true;
  const summary = await run(setup, reads(), 210);
  // A round takes one millisecond of service and a pause of twenty. Two clients do ten or eleven rounds each.
  expect(summary.errors).toBeGreaterThanOrEqual(20);
  expect(summary.errors).toBeLessThanOrEqual(22);
  expect(summary.succeeded).toBe(0);
  expect(summary.errorKinds.get("OVERLOADED")!.example).toBe("too much");
});

test("a read-modify-write is a get and a put of the same key, counted once", async () => {
  const setup = setUp(1, 1);
  const rmw: WorkSource = {
    kind: "readModifyWrite",
    key: 7,
    scanLimit: 0,
    next: () => true,
    settled: () => {},
  };
  const summary = await run(setup, rmw, 100);
  expect(summary.opsPerSecond).toBe(500);
  expect(summary.p50).toBeCloseTo(2, 2);
  expect(setup.server.submitted.slice(0, 4).map(({ kind, key }) => `${kind} ${key}`)).toEqual([
    "get 7",
    "put 7",
    "get 7",
    "put 7",
  ]);
});

test("loading writes every key once and then ends", async () => {
  const setup = setUp(8, 1);
  const source = new LoadSource(100);
  const { done } = setup.runner.start({ source, recorder: setup.recorder });
  setup.clock.advance(1000);
  await done;
  expect(source.stored).toBe(100);
  expect(new Set(setup.server.submitted.map(({ key }) => key)).size).toBe(100);
  expect(setup.server.submitted.length).toBe(100);
});

test("loading retries failed writes, and stops if none succeeds", async () => {
  const setup = setUp(8, 1);
  const source = new LoadSource(100);
  setup.server.fails = true;
  const { done } = setup.runner.start({ source, recorder: setup.recorder });
  setup.clock.advance(50);
  setup.server.fails = false;
  setup.clock.advance(1000);
  await done;
  expect(source.stored).toBe(100);

  const hopeless = setUp(8, 1);
  hopeless.server.fails = true;
  const never = new LoadSource(100);
  const giving = hopeless.runner.start({ source: never, recorder: hopeless.recorder });
  hopeless.clock.advance(60_000);
  await giving.done;
  expect(never.stored).toBe(0);
});
