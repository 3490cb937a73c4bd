/**
 * By former name: the flags, scenarios and faults that were renamed. Saved commands may still use the former
 * names.
 */
const RENAMED: Readonly<Record<string, string>> = {
  "--course": "--scenario",
  homecoming: "rejoin",
  founding: "bootstrap",
  streaming: "snapshots",
  succession: "figure-8",
  deposition: "leader-loss",
  repeat: "duplicate",
  break: "disconnect",
  absence: "outage",
  ambush: "triggered",
  stop: "restart",
  flood: "overload",
  wipe: "diskloss",
};

/** Replaces former names in the arguments of `bun run sim`. */
export function withCurrentNames(argv: readonly string[]): readonly string[] {
  return argv.map((argument) => argument.replace(/[a-z-]+/g, (word) => RENAMED[word] ?? word));
}
