/** `bun run certs`: makes an authority, and the certificates of nodes and clients that it signs. */
import {
  CertificateError,
  type CertificatePaths,
  createAuthority,
  createNodeCertificate,
  createUserCertificate,
  DEFAULT_DAYS,
} from "../env/certificate-authority.ts";
import { FileError } from "../env/env.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { type CertsFlags, certsCommand } from "../node/command-line/certs-command.ts";
import { numberOption, parseOptions, Stop } from "../node/command-line/command-line.ts";

const DAYS_MAX = 3650;

function main(argv: readonly string[]): void {
  let made: (() => CertificatePaths) | undefined;
  const program = certsCommand(commandPrefix("certs", process.env), {
    init: (flags) => {
      made = () => createAuthority(flags.dir);
    },
    node: (id, flags) => {
      const hosts = flags.host?.split(",").map((host) => host.trim());
      made = () => createNodeCertificate(flags.dir, id, hosts, daysOf(flags));
    },
    client: (user, flags) => {
      made = () => createUserCertificate(flags.dir, user, daysOf(flags));
    },
  });
  for (const command of program.commands) command.exitOverride().configureOutput({ writeErr: () => {} });
  parseOptions(program, argv.length === 0 ? ["--help"] : argv);
  const { cert, key } = made!();
  const asJson = program.commands.some((command) => command.opts<CertsFlags>().json === true);
  process.stdout.write(`${asJson ? JSON.stringify({ cert, key }) : `made ${cert} and ${key}`}\n`);
}

function daysOf({ days }: CertsFlags): number {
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
