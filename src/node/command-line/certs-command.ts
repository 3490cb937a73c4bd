/** The subcommands and options of `flotilla certs`. */
import type { Command } from "commander";
import { DEFAULT_DAYS } from "../../env/certificate-authority.ts";
import { expandHome } from "../../env/home-path.ts";
import { newCommand } from "./command-line.ts";

export interface CertsFlags {
  readonly dir: string;
  readonly host?: string;
  readonly days?: string;
  readonly json?: boolean;
}

interface Actions {
  readonly init: (flags: CertsFlags) => void;
  readonly node: (id: string, flags: CertsFlags) => void;
  readonly client: (user: string, flags: CertsFlags) => void;
}

const NO_ACTIONS: Actions = { init: () => {}, node: () => {}, client: () => {} };

const examples = (name: string): string => `
Examples:
  ${name} init
      a certificate authority in ./certs; keep its key, ca.key, away from the nodes
  ${name} node n1 --host 10.0.0.1,db1.example
      the certificate of node n1, which clients reach at these hosts
  ${name} client app
      a certificate with which a client logs in as the user app

To renew a certificate, run certs node or certs client again. Without --host, the new
certificate has the same hosts as the old one. A node reloads changed files by itself.
`;

/**
 * `name`: the command as users type it. Without `actions`, the result serves only to describe the command.
 */
export function certsCommand(name: string, actions = NO_ACTIONS): Command {
  const program = newCommand(name, "Makes the certificates of a cluster, with openssl.", examples(name));
  const add = (syntax: string, summary: string): Command =>
    program
      .command(syntax)
      .description(summary)
      .helpOption("-h, --help", "print this help")
      .option("--dir <directory>", "directory of the certificates", expandHome, "./certs")
      .option("--json", "print one JSON object");
  const days = (command: Command): Command =>
    command.option(
      "--days <number>",
      `number of days for which the certificate is valid (default: ${DEFAULT_DAYS})`,
    );
  add("init", "create a certificate authority").action(actions.init);
  days(add("node <id>", "create the certificate of a node"))
    .option(
      "--host <hosts>",
      "host names and IP addresses of the node, separated by commas; localhost is always included",
    )
    .action(actions.node);
  days(add("client <user>", "create the certificate of a user")).action(actions.client);
  return program;
}
