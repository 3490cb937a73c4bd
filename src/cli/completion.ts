/**
 * Scripts that complete the commands of `flotilla` in a shell. All words come from the tables of commands.
 */
import { COMMANDS } from "./commands.ts";
import { OPTIONS_WITH_VALUE, PROGRAMS } from "./programs.ts";
import { REDIS_COMMAND_NAMES } from "./redis/command-names.ts";

export const SHELLS = ["bash", "zsh", "fish"] as const;
export type Shell = (typeof SHELLS)[number];

interface Described {
  readonly word: string;
  readonly summary: string;
}

/** A command, and the words that may follow it. */
export interface Completed {
  readonly names: readonly string[];
  readonly summary: string;
  readonly words: readonly Described[];
}

/** `flags` are the options of programs, which have tables of their own. */
export function completionScript(
  shell: Shell,
  globalOptions: readonly Described[],
  flags: Readonly<Record<string, readonly Described[]>>,
): string {
  const programs = PROGRAMS.map(({ name, alias, choices = [], summary }): Completed => {
    const words = [...choices.map((word) => ({ word, summary: "" })), ...(flags[name] ?? [])];
    return { names: alias === undefined ? [name] : [name, alias], summary, words };
  });
  const commands = COMMANDS.map(({ name, alias, arguments: args, options, summary }): Completed => {
    const choices = (args[0]?.choices ?? []).map((word) => ({ word, summary: "" }));
    if (name === "redis") choices.push(...REDIS_COMMAND_NAMES.map((word) => ({ word, summary: "" })));
    const own = options.map((option) => ({ word: option.flags.split(" ")[0]!, summary: option.summary }));
    const names = alias === undefined ? [name] : [name, alias];
    return { names, summary, words: [...choices, ...own, ...globalOptions] };
  });
  return SCRIPTS[shell]([...programs, ...commands], globalOptions);
}

const SCRIPTS: Readonly<
  Record<Shell, (commands: readonly Completed[], globals: readonly Described[]) => string>
> = { bash, zsh, fish };

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;
const wordsOf = (words: readonly Described[]): string => words.map(({ word }) => word).join(" ");
const namesOf = (commands: readonly Completed[]): string => commands.flatMap(({ names }) => names).join(" ");

/** Finds the command among the typed words. The value of an option is no command. */
const FIND_COMMAND = (words: string, first: number, end: string): string => `  local command= i
  for ((i = ${first}; i < ${end}; i++)); do
    case \${${words}[i]} in
      ${OPTIONS_WITH_VALUE.join(" | ")}) ((i++)) ;;
      -*) ;;
      *) command=\${${words}[i]}; break ;;
    esac
  done`;

function bash(commands: readonly Completed[], globals: readonly Described[]): string {
  const cases = commands.map(
    ({ names, words }) => `    ${names.join(" | ")}) words=${quoted(wordsOf(words))} ;;`,
  );
  return `# Put this into ~/.bashrc: eval "$(flotilla completion bash)"
_flotilla() {
${FIND_COMMAND("COMP_WORDS", 1, "COMP_CWORD")}
  local words=
  case $command in
    '') words=${quoted(`${namesOf(commands)} help ${wordsOf(globals)}`)} ;;
    help) words=${quoted(namesOf(commands))} ;;
${cases.join("\n")}
  esac
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _flotilla flotilla
`;
}

function zsh(commands: readonly Completed[], globals: readonly Described[]): string {
  const described = (words: readonly Described[]): string =>
    words.map(({ word, summary }) => quoted(`${word}${summary === "" ? "" : `:${summary}`}`)).join(" ");
  const all = commands.flatMap(({ names, summary }) => names.map((word) => ({ word, summary })));
  const cases = commands.map(
    ({ names, words }) => `    ${names.join(" | ")}) words_=(${described(words)}) ;;`,
  );
  return `#compdef flotilla
# Put this into ~/.zshrc, after compinit: eval "$(flotilla completion zsh)"
_flotilla() {
${FIND_COMMAND("words", 2, "CURRENT")}
  local -a words_
  case $command in
    '') words_=(${described([...all, { word: "help", summary: "print help" }, ...globals])}) ;;
    help) words_=(${described(all)}) ;;
${cases.join("\n")}
  esac
  _describe 'flotilla' words_ || _files
}
compdef _flotilla flotilla
`;
}

function fish(commands: readonly Completed[], globals: readonly Described[]): string {
  const lines = ["# Put this into ~/.config/fish/config.fish: flotilla completion fish | source"];
  // No files, except where they are arguments.
  lines.push(
    "complete -c flotilla -f",
    "complete -c flotilla -n '__fish_seen_subcommand_from engine node start import export backup restore' -F",
  );
  const add = (condition: string, { word, summary }: Described): void => {
    const what = word.startsWith("--") ? `-l ${word.slice(2)}` : `-a ${word}`;
    lines.push(`complete -c flotilla -n ${quoted(condition)} ${what} -d ${quoted(summary)}`);
  };
  for (const { names, summary, words } of commands) {
    for (const word of names) add("__fish_use_subcommand", { word, summary });
    for (const word of words) add(`__fish_seen_subcommand_from ${names.join(" ")}`, word);
  }
  for (const word of globals) add("__fish_use_subcommand", word);
  return `${lines.join("\n")}\n`;
}
