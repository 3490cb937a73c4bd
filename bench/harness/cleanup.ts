/** `using` releases servers and directories during a run. This file covers an exit in the middle of one. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { descendantsOf } from "./usage.ts";

export interface TemporaryDirectory extends Disposable {
  readonly path: string;
}

/**
 * At the exit, kills the processes that the run has started, and then removes its temporary files. The run
 * gets its own `TMPDIR`, so this includes the files of libraries and test helpers.
 */
export function cleanUpAtExit(): void {
  process.setMaxListeners(0);
  // If a shell has replaced itself with this process, the shell's children do not belong to the run.
  const inherited = descendantsOf(process.pid);
  process.on("exit", () => killDescendants(inherited));
  process.env.TMPDIR = temporaryDirectory().path;
}

/** A new directory, which is removed when it is disposed of or when the process exits. */
export function temporaryDirectory(parent = tmpdir()): TemporaryDirectory {
  const path = mkdtempSync(join(parent, "flotilla-bench-"));
  const remove = (): void => {
    process.off("exit", remove);
    rmSync(path, { recursive: true, force: true, maxRetries: 3 });
  };
  process.on("exit", remove);
  return { path, [Symbol.dispose]: remove };
}

function killDescendants(spared: readonly number[]): void {
  const running = (): number[] => descendantsOf(process.pid, spared);
  // A dying process can still create files, so wait until none is left.
  for (let pids = running(); pids.length > 0; pids = running()) {
    for (const pid of pids) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // The process has ended in the meantime.
      }
    }
    Bun.sleepSync(10);
  }
}
