/**
 * Removes passwords from the arguments that errors, SLOWLOG and MONITOR repeat. A command may be unknown,
 * mistyped or wrongly quoted, so a password is recognized by the words before it and not by its position.
 */

import { nameOfBytes, utf8 } from "../lib/bytes.ts";
import { announcesSecret, mayHoldSecret } from "../lib/secret-words.ts";
import { type Arguments, optionName, shownText } from "./arguments.ts";

interface KnownCommand {
  readonly name: string;
  readonly subcommands: { readonly size: number };
  readonly row: { readonly group: string; readonly keys?: unknown };
}

const REDACTED = utf8("(redacted)");

/** The arguments of a known command. Keys, values and messages are the application's data, and remain. */
export function withoutSecrets(command: KnownCommand, args: Arguments): Arguments {
  switch (command.name) {
    case "hello":
      return withoutMarkedSecrets(args).map((arg, i) =>
        i < 2 || /^(AUTH|SETNAME)$/.test(optionName(arg)) || optionName(args[i - 1]!) === "SETNAME"
          ? arg
          : REDACTED,
      );
    case "acl|dryrun":
      return hiddenFrom(withoutMarkedSecrets(args), 4);
    case "auth":
      return hiddenFrom(args, 1);
  }
  // An unknown subcommand, and one with a wrong number of arguments, have the name of their container.
  if (command.subcommands.size > 0) return hiddenFrom(withoutMarkedSecrets(args), 2);
  const { group, keys } = command.row;
  return keys === undefined && (group === "server" || group === "sentinel")
    ? withoutMarkedSecrets(args)
    : args;
}

/** The arguments of any command, up to the first word that announces or may hold a secret. */
export function withoutMarkedSecrets(args: Arguments): Arguments {
  for (const [at, arg] of args.entries()) {
    const word = nameOfBytes(arg);
    if (announcesSecret(word)) return hiddenFrom(args, at + 1);
    if (mayHoldSecret(word)) return hiddenFrom(args, at);
  }
  return args;
}

/** `args[index]` as an error quotes it. */
export function quotedArgument(args: Arguments, index: number): string {
  return shownText(withoutMarkedSecrets(args.slice(0, index + 1))[index]!);
}

function hiddenFrom(args: Arguments, start: number): Arguments {
  return args.map((arg, i) => (i < start ? arg : REDACTED));
}
