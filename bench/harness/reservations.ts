/** Gives main threads a fixed share of a core, with Linux's scheduling policy `SCHED_DEADLINE`. */
import { eventually } from "../../test/support/eventually.ts";
import { flagsOf, runProgram } from "./programs.ts";
import type { ServerProcess } from "./servers.ts";
import { isStopped, isThrottled } from "./usage.ts";

/** Short beside the nodes' timers, so that a thread appears slow rather than paused. */
const PERIOD_NS = 2_000_000;
/** The kernel counts reservations in 2^-20 of a core, and rounds this one down to zero. */
const NOTHING = { runtimeNs: 1024, periodNs: 2_000_000_000 } as const;

/**
 * Each main thread gets `share` of a core, and no more, until the result is disposed of or the process ends.
 * Other threads are not limited. Rejects if the kernel refuses a reservation, and then holds none.
 */
export async function reserveCoreShares(
  processes: readonly ServerProcess[],
  share: number,
): Promise<AsyncDisposable> {
  await using reservations = new AsyncDisposableStack();
  for (const server of processes) {
    await reserve(server, share * PERIOD_NS, PERIOD_NS).catch((error: Error) => {
      const remedy = "that needs chrt, the capability CAP_SYS_NICE, and enough unreserved CPU time";
      throw new Error(`cannot reserve a share of a core with SCHED_DEADLINE; ${remedy}`, {
        cause: error.message.trim(),
      });
    });
    reservations.defer(() => release(server));
  }
  return reservations.move();
}

/**
 * If a sleeping thread changes to another policy, Linux can keep counting its reservation, and soon refuses
 * all new ones. So the reservation first shrinks to nothing. Repaying an overrun from so small a reservation
 * takes minutes, so the thread must have stopped, and must have repaid its last overrun.
 */
async function release(server: ServerProcess): Promise<void> {
  server.pause();
  await eventually("the server has stopped", () => isStopped(server) && !isThrottled(server));
  await reserve(server, NOTHING.runtimeNs, NOTHING.periodNs);
  await setPolicy(server, "--other");
  server.resume();
}

function reserve(server: ServerProcess, runtimeNs: number, periodNs: number): Promise<unknown> {
  const times = flagsOf({ runtime: runtimeNs, deadline: periodNs, period: periodNs }, "--sched-");
  // Without --reset-on-fork, a thread with this policy cannot create threads.
  return setPolicy(server, "--deadline", "--reset-on-fork", ...times);
}

function setPolicy({ pid }: ServerProcess, ...flags: readonly string[]): Promise<unknown> {
  return runProgram(["chrt", ...flags, "--pid", "0", String(pid)]);
}
