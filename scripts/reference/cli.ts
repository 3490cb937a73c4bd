/** Generates `docs/reference/cli.md` from the definitions that `--help` prints. */
import { Command } from "commander";
import type { CommandArgument, CommandOption } from "../../src/cli/command.ts";
import { addGlobalOptions } from "../../src/cli/command-parser.ts";
import { COMMAND_GROUPS, type CommandGroup } from "../../src/cli/commands.ts";
import { PROGRAMS, type Program } from "../../src/cli/programs.ts";
import { type CommandSyntax, PROMPT_COMMANDS } from "../../src/cli/prompt-commands.ts";
import { replCommand } from "../../src/cli/repl-options.ts";
import { DEFAULT_ADDRESSES } from "../../src/client/connect-options.ts";
import { clusterCommand } from "../../src/demo/cluster-options.ts";
import { DEMO_COMMANDS } from "../../src/demo/commands.ts";
import { demoCommand } from "../../src/demo/demo-options.ts";
import { benchCommand } from "../../src/load/options.ts";
import { certsCommand } from "../../src/node/command-line/certs-command.ts";
import { engineCommand } from "../../src/node/command-line/engine-command.ts";
import { nodeCommand } from "../../src/node/command-line/node-arguments.ts";
import { addSettingFlags } from "../../src/node/command-line/setting-flags.ts";
import { helpText, sentence } from "./help-text.ts";
import { anchor, blocks, code, table } from "./markdown.ts";

const GLOBAL_OPTIONS = addGlobalOptions(new Command()).options;
const SETTING_OPTIONS = addSettingFlags(new Command()).options;

/** The definition of each program. `completion` has none, because it takes only the name of a shell. */
const DEFINITIONS: Readonly<Record<string, (name: string) => Command>> = {
  demo: demoCommand,
  start: (name) => clusterCommand(name, { FLOTILLA_COMMAND: "flotilla" }),
  node: nodeCommand,
  repl: replCommand,
  bench: () => benchCommand(),
  engine: engineCommand,
  certs: certsCommand,
  completion: (name) =>
    new Command(name)
      .description("Prints a script with which your shell completes commands and options.")
      .addHelpText("after", `Example:\n  eval "$(${name} bash)"`),
};

const INTRODUCTION = `# Commands of flotilla

This page lists every command of \`flotilla\` with its arguments and options. \`flotilla <command> --help\` prints the same information.
[The flotilla command](../commands.md) shows the common tasks, and [Exit codes](exit-codes.md) explains how a command ends.

- An argument in angle brackets, such as \`<key>\`, is required. An argument in square brackets, such as \`[prefix]\`, is optional.
- You can name a node by its id or by its address.
- A _Raft group_ serves a range of _shards_, which are the parts into which the cluster divides its keys. Name a group by its range, such as \`0-31\`, or by any one of its shards.
- Put \`--\` before a key or value that begins with a dash.
- The program \`flotilla-engine\` is the same as \`flotilla engine\`.

The [glossary](../internals/glossary.md) explains further terms.`;

const VARIABLES = `Without \`--addr\`, a command uses the variable \`FLOTILLA_ADDR\`, or else ${code(DEFAULT_ADDRESSES)}.
The variables \`FLOTILLA_USER\`, \`FLOTILLA_TLS_CA\`, \`FLOTILLA_TLS_CERT\` and \`FLOTILLA_TLS_KEY\` likewise stand in for their options, and \`FLOTILLA_PASSWORD\` can hold the password.`;

export function cliPage(): string {
  const groups = [{ heading: "Programs", commands: PROGRAMS }, ...COMMAND_GROUPS];
  return blocks(
    INTRODUCTION,
    "## All commands",
    table(
      ["command", "purpose"],
      groups
        .flatMap(({ commands }): readonly (Program | CommandSyntax)[] => commands)
        .map(({ name, alias, summary }) => [
          `[${code(name)}](#${anchor(name)})${alias === undefined ? "" : `, ${code(alias)}`}`,
          sentence(summary),
        ]),
    ),
    "## Common options",
    "Every command that connects to a cluster accepts these options. You can put them before or after the name of the command.",
    optionTable(GLOBAL_OPTIONS.map(optionOf)),
    VARIABLES,
    "## Programs",
    ...PROGRAMS.map(programEntry),
    ...COMMAND_GROUPS.flatMap(({ heading, commands }) => [`## ${heading}`, ...commands.map(commandEntry)]),
    "## Commands of the prompt",
    "The prompt of [`repl`](#repl) and [`demo`](#demo) has these additional commands.",
    promptTable(PROMPT_COMMANDS),
    "Only the prompt of `demo` has the following commands. For `<node>`, type the id of a node, or the word `leader`.",
    promptTable(DEMO_COMMANDS),
  );
}

function programEntry({ name, arguments: args, choices }: Program): string {
  const command = DEFINITIONS[name]!(`flotilla ${name}`);
  const hasActions = command.commands.length > 0;
  return blocks(
    `### ${name}`,
    helpText(command.description()),
    codeBlock(`flotilla ${name} ${args ?? "[options]"}`),
    choices === undefined ? undefined : `${code(args!)} is one of ${choices.map(code).join(", ")}.`,
    hasActions ? undefined : optionsOf(command),
    codeBlock(textAfterHelp(command)),
    ...command.commands.map((action) =>
      blocks(
        `#### ${name} ${action.name()}`,
        sentence(action.description()),
        codeBlock(`flotilla ${name} ${action.name()} ${action.usage()}`),
        optionsOf(action),
      ),
    ),
  );
}

/** Names the common options and the settings of a node, and describes all other options. */
function optionsOf({ options }: Command): string {
  const among = (known: Command["options"]) =>
    options.filter(({ flags, description }) =>
      known.some((each) => each.flags === flags && each.description === description),
    );
  const [common, settings] = [among(GLOBAL_OPTIONS), among(SETTING_OPTIONS)];
  const own = options.filter(
    (option) => !common.includes(option) && !settings.includes(option) && option.long !== "--version",
  );
  const isEverySetting = settings.length === SETTING_OPTIONS.length;
  const links = settings.map(({ long }) => `[${code(long!)}](settings.md#${long!.replace(/^--(no-)?/, "")})`);
  return blocks(
    optionTable(own.map(optionOf)),
    common.length === 0
      ? undefined
      : `The command also accepts these [common options](#common-options): ${common.map(({ long }) => code(long!)).join(", ")}.`,
    links.length === 0
      ? undefined
      : `The command also accepts ${isEverySetting ? "all [node settings](settings.md)" : `these node settings: ${links.join(", ")}`}.`,
  );
}

function optionOf({
  flags,
  description,
  argChoices,
  defaultValue,
}: Command["options"][number]): CommandOption {
  const notes = [
    ...(argChoices === undefined ? [] : [`choices: ${argChoices.join(", ")}`]),
    ...(defaultValue === undefined ? [] : [`default: ${defaultValue}`]),
  ];
  return {
    flags,
    summary: notes.length === 0 ? description : `${description} (${notes.join("; ")})`.replace(") (", "; "),
  };
}

/** The notes and examples that follow the options in `--help`. */
function textAfterHelp(command: Command): string {
  let output = "";
  const writeOut = (text: string): void => {
    output += text;
  };
  command
    .configureHelp({ formatHelp: () => "" })
    .configureOutput({ writeOut })
    .outputHelp();
  return output.trim();
}

function commandEntry(command: CommandGroup["commands"][number]): string {
  const { name, alias, arguments: args, options, summary, details = [], examples } = command;
  return blocks(
    `### ${name}`,
    sentence(summary) + (alias === undefined ? "" : ` You can also type ${code(alias)}.`),
    codeBlock(`flotilla ${usageOf(command)}${options.length === 0 ? "" : " [options]"}`),
    ...details.join("\n").split("\n\n").map(paragraphOf),
    argumentTable(args),
    optionTable(options),
    "Examples:",
    codeBlock(examples.map((example) => `flotilla ${example}`).join("\n")),
  );
}

/** Lines with aligned columns keep their layout. */
function paragraphOf(lines: string): string {
  return lines.includes("  ") ? codeBlock(lines) : helpText(lines.replaceAll("\n", " "));
}

function argumentTable(args: readonly CommandArgument[]): string {
  const rows = args.map(({ syntax, summary }) => [code(syntax), helpText(summary)]);
  return rows.length === 0 ? "" : table(["argument", "meaning"], rows);
}

function optionTable(options: readonly CommandOption[]): string {
  const rows = options.map(({ flags, summary, cliOnly }) => [
    code(flags),
    sentence(summary) + (cliOnly === true ? " The prompt does not have this option." : ""),
  ]);
  return rows.length === 0 ? "" : table(["option", "meaning"], rows);
}

function promptTable(commands: readonly CommandSyntax[]): string {
  return table(
    ["command", "purpose"],
    commands.map((command) => [
      code(usageOf(command)) + (command.alias === undefined ? "" : `, ${code(command.alias)}`),
      sentence(command.summary),
    ]),
  );
}

const usageOf = ({ name, arguments: args }: CommandSyntax): string =>
  [name, ...args.map(({ syntax }) => syntax)].join(" ");

const codeBlock = (lines: string): string => (lines === "" ? "" : `\`\`\`text\n${lines}\n\`\`\``);
