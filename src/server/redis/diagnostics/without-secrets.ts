import { utf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";

const REDACTED = utf8("(redacted)");

/** The arguments of a command for people who watch: without passwords. `name`: the command's, as `config|set`. */
export function withoutSecrets(name: string, args: Arguments): Arguments {
  switch (name) {
    case "auth":
      return hiddenFrom(args, 1);
    // Subcommands with a wrong number of arguments have the name of their container.
    case "acl":
    case "config":
      return hiddenFrom(args, /^[A-Z]*$/.test(optionName(args[1]!)) ? 2 : 1);
    case "acl|setuser":
      return hiddenFrom(args, 2);
    case "acl|dryrun":
      return hiddenFrom(args, 4);
    // The arguments may be malformed, so a password is not expected in a certain position.
    case "hello":
    case "config|set": {
      const at = args.findIndex((arg) => /PASS|AUTH/.test(optionName(arg)));
      if (at < 0) return args;
      const isOptionName = /^[A-Z-]*(PASS|AUTH)$/.test(optionName(args[at]!));
      return hiddenFrom(args, isOptionName ? at + 1 : at);
    }
    default:
      return args;
  }
}

function hiddenFrom(args: Arguments, start: number): Arguments {
  return args.map((arg, i) => (i < start ? arg : REDACTED));
}
