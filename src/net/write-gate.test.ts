import { expect, test } from "bun:test";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { timeBudget } from "../../test/support/work-meters.ts";
import { Departures } from "./departures.ts";
import { WriteGate } from "./write-gate.ts";

const MIB = 1024 * 1024;

function gateOn(clock: VirtualClock, departures = new Departures(clock)): WriteGate {
  return new WriteGate(clock, timeBudget(clock), departures);
}

/** A connection that sends writes of 1 MiB for as long as the gate admits them. */
class Loader {
  writeBytes = 0;
  extraBytes = 0;
  admitted = 0;
  readonly #gate: WriteGate;
  readonly #inFlight: number[] = [];

  constructor(gate: WriteGate) {
    this.#gate = gate;
    this.resume();
  }

  resume(): void {
    for (let at = this.#gate.admit(this, MIB); at !== undefined; at = this.#gate.admit(this, MIB)) {
      this.#inFlight.push(at);
      this.admitted++;
    }
  }

  answer(count: number, hasSucceeded = true): void {
    for (const at of this.#inFlight.splice(0, count)) this.#gate.release(this, MIB, at, hasSucceeded);
  }
}

test("connections take turns at the bound, and those with little in flight pass", async () => {
  const clock = new VirtualClock();
  const gate = gateOn(clock);
  const loaders = [new Loader(gate), new Loader(gate), new Loader(gate)];
  expect(loaders.map(({ admitted }) => admitted)).toEqual([16, 0, 0]);
  for (let i = 0; i < 6; i++) {
    loaders[0]!.answer(1);
    await clock.step();
  }
  expect(loaders.map(({ admitted }) => admitted)).toEqual([18, 2, 2]);
  const idle = { writeBytes: 0, extraBytes: 0, resume() {} };
  expect([1, 2, 3].map(() => gate.admit(idle, 100_000))).toEqual([0, 0, undefined]);
  const admit = (bytes: number) => gate.admit({ writeBytes: 0, extraBytes: 0, resume() {} }, bytes);
  for (let i = 0; i < 64; i++) admit(MIB / 4);
  expect([admit(100_000), admit(300)]).toEqual([undefined, 0]);
});

test("modest writers do not take the room of a connection that waits", async () => {
  const clock = new VirtualClock();
  const gate = gateOn(clock);
  const [first, second] = [new Loader(gate), new Loader(gate)];
  for (let i = 0; i < 32; i++)
    expect(gate.admit({ writeBytes: 0, extraBytes: 0, resume() {} }, MIB / 4)).toBe(0);
  first.answer(2);
  await clock.step();
  first.answer(2);
  await clock.step();
  expect(second.admitted).toBe(2);
});

test("a connection that has exceeded its share continues after its own writes, while those of others are stuck", async () => {
  const clock = new VirtualClock();
  const gate = gateOn(clock);
  const stuck = new Loader(gate);
  const admitted: (number | undefined)[] = [];
  const writer = {
    writeBytes: 0,
    extraBytes: 0,
    resume: () => admitted.push(gate.admit(writer, MIB / 4)),
  };
  writer.resume();
  writer.resume();
  await clock.step();
  expect(admitted).toEqual([0, undefined]);
  gate.release(writer, MIB / 4, 0, true);
  await clock.step();
  expect([admitted, stuck.admitted]).toEqual([[0, undefined, 0], 16]);
});

test("a closed connection leaves its room to the others", async () => {
  const clock = new VirtualClock();
  const gate = gateOn(clock);
  const [first, second] = [new Loader(gate), new Loader(gate)];
  gate.closed(first);
  first.answer(16);
  await clock.step();
  expect([first.admitted, second.admitted]).toEqual([16, 16]);
});

test.each([
  ["succeed slowly lower the bound", 700, true, 2],
  ["succeed quickly keep the bound", 100, true, 16],
  ["fail slowly keep the bound", 5000, false, 16],
])("writes that %s", async (_name, latencyMs, hasSucceeded, inFlight) => {
  const clock = new VirtualClock();
  const loader = new Loader(gateOn(clock));
  const round = async (ms: number): Promise<void> => {
    await clock.step();
    clock.advance(ms);
    loader.answer(16, hasSucceeded);
    await clock.step();
  };
  for (let i = 0; i < 20; i++) await round(latencyMs);
  expect(loader.writeBytes).toBeLessThanOrEqual(inFlight * MIB);
  expect(loader.writeBytes).toBeGreaterThanOrEqual((inFlight * MIB) / 2);
  for (let i = 0; i < 100; i++) await round(100);
  expect(loader.writeBytes).toBe(16 * MIB);
});

test("after a cancellation, the connection that began to wait last is admitted first", async () => {
  const clock = new VirtualClock();
  const departures = new Departures(clock);
  const gate = gateOn(clock, departures);
  const loaders = [new Loader(gate), new Loader(gate), new Loader(gate)];
  departures.noteCancellation();
  loaders[0]!.answer(1);
  await clock.step();
  expect(loaders.map(({ admitted }) => admitted)).toEqual([16, 0, 1]);
  const newcomer = { writeBytes: 0, extraBytes: 0, resume() {} };
  expect([gate.admit(newcomer, 300), gate.admit(newcomer, 300)]).toEqual([0, undefined]);
});
