type Environment = Readonly<Record<string, string | undefined>>;

/** In a clone of the repository, scripts of package.json run the commands. */
const SCRIPTS: Readonly<Record<string, string>> = {
  start: "cluster",
  demo: "demo",
  node: "node",
  repl: "repl",
  engine: "engine",
  certs: "certs",
};

/**
 * A command of this program as the user can type it: `flotilla node --id n1`, or in a clone `bun run node
 * --id n1`. `src/bin/flotilla.ts` sets FLOTILLA_COMMAND, also for the processes that it starts.
 */
export function ownCommand(command: string, args: readonly string[], env: Environment): string {
  const quoted = args.map(shellQuoted);
  const { FLOTILLA_COMMAND: own } = env;
  if (own !== undefined) return [own, ...(command === "" ? [] : [command]), ...quoted].join(" ");
  const script = SCRIPTS[command];
  const words = script === undefined && command !== "" ? [command, ...quoted] : quoted;
  const isNpm = env.npm_config_user_agent?.startsWith("npm/") === true;
  const separator = isNpm && words.length > 0 ? ["--"] : [];
  const run = isNpm && command === "start" ? "npm start" : `${isNpm ? "npm" : "bun"} run ${script ?? "cli"}`;
  return [run, ...separator, ...words].join(" ");
}

/**
 * The text to which help appends arguments; an empty `command` stands for the commands on a cluster. Without
 * `--`, npm would take the flags.
 */
export function commandPrefix(command: string, env: Environment): string {
  return ownCommand(command, ["--help"], env).replace(/ --help$/, "");
}

/** Quotes an argument for a shell. */
function shellQuoted(argument: string): string {
  return /^[\w.,:=/@%+-]+$/.test(argument) ? argument : `'${argument.replaceAll("'", `'\\''`)}'`;
}
