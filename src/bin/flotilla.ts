#!/usr/bin/env bun
/**
 * `flotilla`: all commands. Each program reads its arguments from `process.argv`, and handles signals before
 * it loads the rest.
 */
import { programOf } from "../cli/programs.ts";

const PROGRAMS: Readonly<Record<string, () => Promise<unknown>>> = {
  demo: () => import("./demo.ts"),
  start: () => import("./cluster.ts"),
  node: () => import("./node.ts"),
  repl: () => import("./repl.ts"),
  bench: () => import("./bench.ts"),
  engine: () => import("./engine.ts"),
  certs: () => import("./certs.ts"),
  completion: () => import("./completion.ts"),
};

/** In a project, the command is found only by the package manager, which sets the variable. */
function howItWasRun(): string {
  const { npm_lifecycle_event: event, npm_config_user_agent: agent = "" } = process.env;
  if (event === undefined) return "flotilla";
  return agent.startsWith("bun/") ? "bunx flotilla" : "npx flotilla";
}

process.env.FLOTILLA_COMMAND ??= howItWasRun();
const program = programOf(process.argv.slice(2));
if (program !== undefined) process.argv.splice(2, process.argv.length, ...program.args);
await (program === undefined ? import("./cli.ts") : PROGRAMS[program.name]!());
