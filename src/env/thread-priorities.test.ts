import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { getPriority } from "node:os";
import { eventually } from "../../test/support/eventually.ts";
import { REMOVE_JOB } from "../storage/files/file-removals.ts";
import { bunBackground } from "./bun-background.ts";
import { type ScheduleThread, scheduleThread } from "./system-calls.ts";
import { threadCheck } from "./thread-priorities.ts";

const isLinux = process.platform === "linux";
const COMPILER = Bun.semver.order(Bun.version, "1.5.0") < 0 ? "JITWorker" : "HelperThread";
const nameOf = (thread: number | string): string =>
  readFileSync(`/proc/self/task/${thread}/comm`, "latin1").trimEnd();

test.if(isLinux)(
  "the background thread and, before Bun 1.5, the compiler are scheduled, and keep their shares of the CPU",
  async () => {
    const background = bunBackground();
    try {
      await background.run(REMOVE_JOB, []);
      const added = new Map<string, number>();
      const note: ScheduleThread = (thread, nice) => void added.set(nameOf(thread), nice - getPriority());
      await eventually("a compiler thread runs", () => {
        // A new hot loop makes the runtime start one.
        new Function(`let sum = ${performance.now()}; for (let i = 0; i < 1e6; i++) sum += i; return sum`)();
        const threads = readdirSync("/proc/self/task");
        threadCheck(note)();
        // `nameOf` throws if a thread has ended during the check, and `eventually` then tries again.
        return threads.map(nameOf).includes(COMPILER);
      });
      expect(Object.fromEntries(added)).toEqual(
        COMPILER === "JITWorker" ? { Worker: 0, JITWorker: 0 } : { Worker: 0 },
      );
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

test.if(isLinux && Bun.which("chrt") !== null)(
  "a thread keeps the policy that the operator chose",
  async () => {
    await using child = Bun.spawn(["cat"], { stdin: "pipe" });
    await Bun.$`chrt -b -p 0 ${child.pid}`.quiet();
    scheduleThread()!(child.pid, 19, 4);
    expect(await Bun.$`chrt -p ${child.pid}`.text()).toContain("SCHED_BATCH");
  },
);
