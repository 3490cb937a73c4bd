import { expect, test } from "bun:test";
import { DeferredReports } from "./deferred-reports.ts";

test.each([true, false])(
  "a step does not hold the arguments of all its commands (may be final: %p)",
  (isFinal) => {
    const shown: number[] = [];
    const monitor = (_: unknown, args: Uint8Array[]) => shown.push(args.at(-1)!.length);
    const node = { access: {}, keyEvents: {}, isMonitored: () => true, monitor };
    const reports = new DeferredReports(node as never);
    reports.makeFinal = () => isFinal;
    const args = [new Uint8Array(3), new Uint8Array(1024 * 1024)];
    for (let i = 0; i < 100; i++) {
      reports.node.monitor({} as never, args, "0");
    }
    const before = shown.length;
    for (const report of reports.take()) report();
    expect(shown).toHaveLength(100);
    expect(shown.slice(before).reduce((sum, bytes) => sum + bytes, 0)).toBeLessThan(17 * 1024 * 1024);
  },
);

test("a step that cannot be final holds few reports for many commands, and counts each command", () => {
  const counts: Record<string, number> = {};
  const note = (...words: unknown[]) => (counts[words.join()] = (counts[words.join()] ?? 0) + 1);
  const node = { access: {}, keyEvents: {}, statistics: { count: note, lookedUp: note } };
  const reports = new DeferredReports(node as never);
  reports.makeFinal = () => false;
  const call = (times: number) => {
    for (let i = 0; i < times; i++) {
      reports.node.statistics.lookedUp(i % 4 === 0);
      reports.node.statistics.count("get", i % 2, i % 4 === 3);
    }
  };
  for (const step of [1, 2]) {
    call(100_000);
    for (const undoes of [true, false]) {
      reports.beginAttempt();
      call(100);
      reports.endAttempt(undoes);
    }
    const held = reports.take();
    expect(held.length).toBeLessThan(20_000);
    for (const report of held) report();
    const quarter = step * 25_025;
    expect(counts).toEqual({
      true: quarter,
      false: 3 * quarter,
      "get,0,false": 2 * quarter,
      "get,1,false": quarter,
      "get,1,true": quarter,
    });
  }
});
