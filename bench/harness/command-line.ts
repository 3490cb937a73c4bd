/**
 * The start and the end of every workload. The exit code is 1 after an error, and 2 for invalid arguments.
 */
import { constants } from "node:os";
import { Command, InvalidArgumentError } from "commander";
import { WORKLOADS } from "../workloads.ts";
import { cleanUpAtExit } from "./cleanup.ts";
import { tell } from "./output.ts";

/** Starts the run of a workload. Returns its command, to which the caller adds the options. */
export function workloadCommand(name: string): Command {
  const { summary, isSynchronous } = WORKLOADS.find((each) => each.name === name)!;
  superviseRun(`bench ${name}`, isSynchronous);
  return new Command(`bun run bench ${name}`)
    .description(`What it measures: ${summary}.`)
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2));
}

/** Reports errors under `name`, and cleans up when the process exits, also after an error or a signal. */
export function superviseRun(name: string, isSynchronous = false): void {
  const fail = (error: Error): never => {
    tell("");
    console.error(`${name}: ${error.message}${error.cause === undefined ? "" : ` (${error.cause})`}`);
    process.exit(error instanceof InvalidArgumentError ? 2 : 1);
  };
  process.on("uncaughtException", fail).on("unhandledRejection", fail);
  // A signal handler runs only in the event loop, so it would keep Ctrl-C from ending a synchronous run.
  if (isSynchronous) return;
  cleanUpAtExit();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => process.exit(128 + constants.signals[signal]));
}
