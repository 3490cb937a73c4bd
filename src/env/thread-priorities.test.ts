import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { getPriority } from "node:os";
import { eventually } from "../../test/support/eventually.ts";
import { REMOVE_JOB } from "../storage/files/file-removals.ts";
import { bunBackground } from "./bun-background.ts";
import { type ScheduleThread, scheduleThread } from "./system-calls.ts";
import { threadCheck } from "./thread-priorities.ts";

const isLinux = process.platform === "linux";

test.if(isLinux)(
  "the compiler and the background thread are scheduled, and keep their shares of the CPU",
  async () => {
    const background = bunBackground();
    try {
      await background.run(REMOVE_JOB, []);
      const added = new Map<string, number>();
      const note: ScheduleThread = (thread, nice) =>
        void added.set(
          readFileSync(`/proc/self/task/${thread}/comm`, "latin1").trimEnd(),
          nice - getPriority(),
        );
      await eventually("a compiler thread runs", () => {
        // A new hot loop makes the runtime start one.
        new Function(`let sum = ${performance.now()}; for (let i = 0; i < 1e6; i++) sum += i; return sum`)();
        threadCheck(note)();
        return added.has("JITWorker");
      });
      expect(Object.fromEntries(added)).toEqual({ Worker: 0, JITWorker: 0 });
    } finally {
      await background.close();
    }
  },
);

test.if(isLinux)("the kernel accepts the attributes of a thread", async () => {
  const child = Bun.spawn(["cat"], { stdin: "pipe" });
  scheduleThread()!(child.pid, 19, 4);
  const nice = getPriority(child.pid);
  await child.stdin.end();
  await child.exited;
  expect(nice).toBe(19);
});
