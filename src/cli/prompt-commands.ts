/** The commands that only the prompt has, and the prompt's overview of all commands. */
import type { Command } from "./command.ts";
import { JOB_COMMANDS } from "./commands/jobs.ts";
import { COMMAND_GROUPS, COMMANDS } from "./commands.ts";
import type { Reply } from "./reply.ts";

/** The part of a command that help, hints and completion need. */
export type CommandSyntax = Omit<Command, "plan" | "examples">;

/** Commands that a program adds to its prompt. */
export interface PromptExtension {
  readonly heading: string;
  readonly commands: readonly ExtraCommand[];
}

/** It needs no connection, so it also works while no node runs. */
export interface ExtraCommand extends CommandSyntax {
  /**
   * `args` are in lower case, and their number fits the syntax. Rejects with `UsageError` or `FlotillaError`.
   */
  run(args: readonly string[]): Promise<Reply>;
}

const PLAIN = { arguments: [], options: [], takesKeys: false } as const;

export const PROMPT_COMMANDS: readonly CommandSyntax[] = [
  {
    ...PLAIN,
    name: "use",
    arguments: [{ syntax: "<keyspace>", summary: "the keyspace's name" }],
    summary: "switch to another keyspace; use default switches back",
  },
  {
    ...PLAIN,
    name: "connect",
    arguments: [
      { syntax: "<host>", summary: "the host of any node" },
      { syntax: "<port>", summary: "its port" },
    ],
    summary: "switch to the cluster of another node, with the same credentials and keyspace",
  },
  {
    ...PLAIN,
    name: ":set",
    arguments: [
      {
        syntax: "<setting>",
        summary: "default: hints and noredis",
        choices: ["hints", "nohints", "redis", "noredis"],
      },
    ],
    summary: "turn hints on (hints) or off (nohints); turn the redis-cli mode on (redis) or off (noredis)",
  },
  {
    ...PLAIN,
    name: "timing",
    arguments: [{ syntax: "[on|off]", summary: "default: toggle", choices: ["on", "off"] }],
    summary: "show how long each command takes",
  },
  { ...PLAIN, name: "clear", summary: "clear the screen" },
  {
    ...PLAIN,
    name: "help",
    alias: "?",
    arguments: [{ syntax: "[command]", summary: "the command's name" }],
    summary: "print help, or help on a command",
  },
  { ...PLAIN, name: "exit", alias: "quit", summary: "leave the prompt; Ctrl-D does the same" },
];

export const ALL_COMMANDS: readonly CommandSyntax[] = [...COMMANDS, ...PROMPT_COMMANDS];

/** Finds a command by its name or alias, in any case. */
export function findCommand(word: string, commands = ALL_COMMANDS): CommandSyntax | undefined {
  return commands.find(({ name, alias }) => [name, alias].includes(word.toLowerCase()));
}

const REASONS_TO_STOP: ReadonlyMap<string, string> = new Map([
  ["connect", "could reach the wrong cluster"],
  ["use", "would use the wrong keyspace"],
  ["select", "would use the wrong keyspace"],
  ["auth", "would run as the wrong user"],
  ["hello", "could run as the wrong user"],
  ["watch", "would run unguarded"],
  ["multi", "would run outside of the transaction"],
]);

/**
 * What later commands would do wrong if this line fails, even if it is malformed; `undefined`: they may run.
 */
export function reasonToStop(line: string, isRedisMode: boolean): string | undefined {
  const [, name = ""] = /^\s*(?:\d+\s+)?(?:redis\s+)?["']?(\w+)/i.exec(line) ?? [];
  // The Redis mode has no such command.
  if (isRedisMode && name.toLowerCase() === "use") return undefined;
  return REASONS_TO_STOP.get(name.toLowerCase());
}

export function usageOf({ name, alias, arguments: args }: CommandSyntax): string {
  return [alias === undefined ? name : `${name}|${alias}`, ...args.map(({ syntax }) => syntax)].join(" ");
}

/** Fits a terminal of 80 by 24: only the key commands have a line each. */
export function promptHelp(extension?: PromptExtension): string {
  const groups = COMMAND_GROUPS.filter(({ commands }) => commands !== JOB_COMMANDS);
  const [keys, ...others] = [
    ...groups,
    ...(extension === undefined ? [] : [extension]),
    { heading: "Prompt", commands: PROMPT_COMMANDS },
    { heading: "Only in a shell", commands: JOB_COMMANDS },
  ];
  const width = Math.max(...keys!.commands.map((command) => usageOf(command).length));
  return [
    `${keys!.heading}:`,
    ...keys!.commands.map((command) => `  ${usageOf(command).padEnd(width)}  ${command.summary}`),
    ...others.map(({ heading, commands }) => `${heading}: ${commands.map(({ name }) => name).join(", ")}`),
    'Quote keys and values that have spaces or escapes: put "a key" "\\x00\\xff"',
    "help <command> describes any command, also of Redis. See also help :set.",
  ].join("\n");
}
