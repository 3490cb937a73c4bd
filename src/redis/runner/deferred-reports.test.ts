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
