import { expect, test } from "bun:test";
import type { Connection } from "../../../src/env/env.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { MemoryNetwork } from "./network.ts";
import { SimulatedProcess } from "./process.ts";

function start(costFactor: number) {
  const world = new VirtualClock();
  const process = new SimulatedProcess(world, (error) => expect.unreachable(error as Error), costFactor);
  const events: string[] = [];
  const work = (name: string, durationMs: number) => () => {
    events.push(`${name} at ${process.nowMs()}`);
    process.spend(durationMs);
  };
  return { world, process, events, work };
}

test.each([
  [0, ["first at 0", "end 1 at 0", "end 2 at 0", "end 3 at 0", "timer at 5", "event at 25"]],
  [10, ["first at 0", "end 1 at 20", "end 2 at 20.5", "timer at 30.5", "event at 40.5", "end 3 at 40.5"]],
])(
  "with cost factor %d, events come between the long callbacks of a turn's end",
  async (factor, expected) => {
    const { world, process, events, work } = start(factor);
    process.run(() => {
      work("first", 2)();
      process.timer(5, work("timer", 1));
      for (const [i, durationMs] of [0.05, 1, 0].entries())
        process.endOfTurn(work(`end ${i + 1}`, durationMs));
    });
    world.timer(25, () => process.run(work("event", 0)));
    await world.until(() => events.length === expected.length);
    expect(events).toEqual(expected);
  },
);

test("bytes that a process sends during long work leave at their own times", async () => {
  const { world, process } = start(10);
  const network = new MemoryNetwork(world, seededRandom(1));
  network.latencyMsMax = 0;
  const arrivals: number[] = [];
  const ignoring = { opened() {}, received() {}, closed() {} };
  const receiver = network.attach("b", new SimulatedProcess(world, () => {}));
  await receiver.listen("b", 1, { ...ignoring, received: () => void arrivals.push(world.nowMs()) });
  const opened = (connection: Connection): void => {
    for (let i = 0; i < 3; i++) {
      process.spend(10);
      connection.send(Uint8Array.of(i));
    }
  };
  network.attach("a", process).connect("b", 1, { ...ignoring, opened });
  await world.until(() => arrivals.length === 3);
  expect(arrivals).toEqual([100, 200, 300]);
});
