/**
 * The commands of `flotilla` that are programs of their own, for the list in its help. `src/bin/flotilla.ts`
 * starts them.
 */
export interface Program {
  readonly name: string;
  readonly alias?: string;
  readonly arguments?: string;
  /** All values of the first argument. */
  readonly choices?: readonly string[];
  readonly summary: string;
}

export const PROGRAMS: readonly Program[] = [
  { name: "demo", summary: "run a temporary cluster with a prompt" },
  { name: "start", alias: "cluster", summary: "run a cluster on this machine" },
  { name: "node", summary: "run one node" },
  { name: "repl", summary: "open a prompt for commands on a cluster" },
  { name: "bench", summary: "measure the throughput and latency of a cluster" },
  {
    name: "engine",
    arguments: "<action>",
    choices: ["verify", "repair", "dump"],
    summary: "verify, repair or dump a store's files",
  },
  {
    name: "certs",
    arguments: "<action>",
    choices: ["init", "node", "client"],
    summary: "make certificates for TLS",
  },
  {
    name: "completion",
    arguments: "<shell>",
    choices: ["bash", "zsh", "fish"],
    summary: "print completions for bash, zsh or fish",
  },
];

/** The options of `flotilla` that take a value. */
export const OPTIONS_WITH_VALUE: readonly string[] = [
  "--addr",
  "--timeout",
  "--user",
  "--password-file",
  "--tls-ca",
  "--tls-cert",
  "--tls-key",
  "--keyspace",
];

/** The index of the command's name, which may follow options. */
export function commandPosition(args: readonly string[]): number {
  let at = 0;
  while (args[at]?.startsWith("-") === true) at += OPTIONS_WITH_VALUE.includes(args[at]!) ? 2 : 1;
  return at;
}

/**
 * The program that a command line asks for, and its arguments: `--addr a:1 repl` and `help repl` too.
 * `undefined`: it is a command on a cluster.
 */
export function programOf(
  args: readonly string[],
): { readonly name: string; readonly args: readonly string[] } | undefined {
  const at = commandPosition(args);
  const isHelp = args[at]?.toLowerCase() === "help" && args.length === at + 2;
  const word = args[isHelp ? at + 1 : at]?.toLowerCase();
  const program = PROGRAMS.find(
    ({ name, alias }) => word === name || (alias !== undefined && word === alias),
  );
  if (word === undefined || program === undefined) return undefined;
  if (isHelp) return { name: program.name, args: ["--help"] };
  return { name: program.name, args: [...args.slice(0, at), ...args.slice(at + 1)] };
}
