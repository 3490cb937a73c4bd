/** `bun run certs`: makes an authority, and the certificates of nodes and clients that it signs. */
import type { Command } from "commander";
import {
  CertificateError,
  type CertificatePaths,
  createAuthority,
  createNodeCertificate,
  createUserCertificate,
  DEFAULT_DAYS,
} from "../env/certificate-authority.ts";
import { FileError } from "../env/env.ts";
import { expandHome } from "../env/home-path.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { newCommand, numberOption, parseOptions, Stop } from "../node/command-line/command-line.ts";

const DAYS_MAX = 3650;

const NAME = commandPrefix("certs", process.env);

const EXAMPLES = `
Examples:
  ${NAME} init
      an authority in ./certs; keep its key, ca.key, away from the nodes
  ${NAME} node n1 --host 10.0.0.1,db1.example
      the certificate of node n1, which clients reach at these hosts
  ${NAME} client app
      a certificate with which a client logs in as the user app

Run certs node or certs client again to renew a certificate. Without --host, a node keeps its hosts.
Nodes notice the new files by themselves.
`;

interface Flags {
  readonly dir: string;
  readonly host?: string;
  readonly days?: string;
  readonly json?: boolean;
}

function main(argv: readonly string[]): void {
  let made: (() => CertificatePaths) | undefined;
  const program = newCommand(NAME, "Makes the certificates of a cluster, with openssl.", EXAMPLES);
  const add = (syntax: string, summary: string): Command =>
    program
      .command(syntax)
      .description(summary)
      .helpOption("-h, --help", "print this help")
      .option("--dir <directory>", "directory of the certificates", expandHome, "./certs")
      .option("--json", "print one JSON object");
  const days = (command: Command): Command =>
    command.option("--days <number>", `how long it is valid (default: ${DEFAULT_DAYS})`);
  add("init", "make an authority").action((flags: Flags) => {
    made = () => createAuthority(flags.dir);
  });
  days(add("node <id>", "make the certificate of a node"))
    .option("--host <hosts>", "names and addresses of the node, with commas; this machine's are always in it")
    .action((id: string, flags: Flags) => {
      const hosts = flags.host?.split(",").map((host) => host.trim());
      made = () => createNodeCertificate(flags.dir, id, hosts, daysOf(flags));
    });
  days(add("client <user>", "make the certificate of a user")).action((user: string, flags: Flags) => {
    made = () => createUserCertificate(flags.dir, user, daysOf(flags));
  });
  for (const command of program.commands) command.exitOverride().configureOutput({ writeErr: () => {} });
  parseOptions(program, argv.length === 0 ? ["--help"] : argv);
  const { cert, key } = made!();
  const asJson = program.commands.some((command) => command.opts<Flags>().json === true);
  process.stdout.write(`${asJson ? JSON.stringify({ cert, key }) : `made ${cert} and ${key}`}\n`);
}

function daysOf({ days }: Flags): number {
  return numberOption("--days", days, DAYS_MAX) ?? DEFAULT_DAYS;
}

try {
  main(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof Stop || error instanceof CertificateError || error instanceof FileError))
    throw error;
  const isAnswer = error instanceof Stop && error.exitCode === 0;
  (isAnswer ? process.stdout : process.stderr).write(`${error.message}\n`);
  process.exitCode = error instanceof Stop ? error.exitCode : 1;
}
