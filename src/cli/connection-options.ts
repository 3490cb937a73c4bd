/**
 * How the commands and the prompt reach the cluster: the options that both have, and the variables of the
 * environment behind them.
 */
import type { Command as CommanderCommand } from "commander";
import type { ClientOptions, ClientTls } from "../client/client.ts";
import { FileError } from "../env/env.ts";
import { expandHome } from "../env/home-path.ts";
import { readSmallFile, readTextFile } from "../env/text-file.ts";
import { escapeControls } from "../lib/printable-text.ts";
import type { PemTexts } from "../migration/job.ts";
import { addressesFrom, timeoutFrom } from "./addresses.ts";
import { UsageError } from "./command.ts";
import { withEnvFiles } from "./env-files.ts";
import { decodePassword } from "./password-file.ts";

export interface ConnectionSettings {
  readonly addr?: string;
  readonly timeout?: string;
  readonly tls?: boolean;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly user?: string;
  readonly passwordFile?: string;
  readonly keyspace?: string;
}

type Variables = Readonly<Record<string, string | undefined>>;

export function addConnectionOptions(command: CommanderCommand): CommanderCommand {
  return command
    .option("--addr <addresses>", "one or more nodes as host:port, separated by commas")
    .option("--timeout <ms>", "time limit of a request in ms (default: 5000)")
    .option("--user <name>", "log in as this user, and ask for the password")
    .option("--password-file <file>", "read the password from this file")
    .option("--tls", "use TLS, and trust the system's CA certificates")
    .option("--tls-ca <file>", "use TLS, and trust this CA certificate")
    .option("--tls-cert <file>", "client certificate (PEM)")
    .option("--tls-key <file>", "private key of the client certificate (PEM)")
    .option("--keyspace <name>", "use this keyspace instead of the default one");
}

/** Asks without showing the answer; `undefined`: there is no terminal. */
export type AskSecret = ((question: string) => Promise<string>) | undefined;

/** Throws `UsageError`. A password is never an argument, because every user of the machine can read those. */
export async function clientOptions(
  settings: ConnectionSettings,
  environment: Variables,
  askSecret: AskSecret,
): Promise<ClientOptions> {
  const { variables, isAddressFromFile } = withEnvFiles(environment, settings);
  const addresses = addressesFrom(settings.addr, variables.FLOTILLA_ADDR);
  // The user may not know that the working directory has such a file.
  const place = isAddressFromFile ? ` at ${escapeControls(addresses.join())} (from a .env file)` : "";
  const user = settings.user ?? variables.FLOTILLA_USER;
  const password = await passwordFrom(settings, variables, user && user + place, askSecret);
  const timeoutMs = timeoutFrom(settings.timeout);
  const tls = tlsFrom(settings, variables);
  return {
    addresses,
    ...(timeoutMs === undefined ? {} : { requestTimeoutMs: timeoutMs }),
    ...(tls === undefined ? {} : { tls }),
    ...(user === undefined ? {} : { user }),
    ...(password === undefined ? {} : { password }),
  };
}

/** `user`: how the prompt names the user. */
async function passwordFrom(
  { passwordFile }: ConnectionSettings,
  { FLOTILLA_PASSWORD: variable }: Variables,
  user: string | undefined,
  askSecret: AskSecret,
): Promise<string | undefined> {
  if (passwordFile !== undefined) {
    const bytes = readOption("--password-file", passwordFile, readSmallFile);
    return bytes && decodePassword(bytes);
  }
  if (variable !== undefined && variable !== "") return variable;
  if (user === undefined) return undefined;
  if (askSecret !== undefined) return askSecret(`password of ${user}: `);
  throw new UsageError("--user needs a password: put it into a --password-file, or into FLOTILLA_PASSWORD.");
}

function tlsFrom(settings: ConnectionSettings, variables: Variables): ClientTls | true | undefined {
  const tls = readTlsFiles(
    "--tls",
    settings.tlsCa ?? variables.FLOTILLA_TLS_CA,
    settings.tlsCert ?? variables.FLOTILLA_TLS_CERT,
    settings.tlsKey ?? variables.FLOTILLA_TLS_KEY,
  );
  return tls ?? (settings.tls === true ? true : undefined);
}

/** `flag`: the common start of the three flags. `undefined`: no file is named. Throws `UsageError`. */
export function readTlsFiles(
  flag: string,
  caPath: string | undefined,
  certPath: string | undefined,
  keyPath: string | undefined,
): PemTexts | undefined {
  const ca = readPem(`${flag}-ca`, caPath);
  const cert = readPem(`${flag}-cert`, certPath);
  const key = readPem(`${flag}-key`, keyPath);
  if ((cert === undefined) !== (key === undefined)) {
    throw new UsageError(`${flag}-cert and ${flag}-key belong together: give both or none.`);
  }
  if (ca === undefined && cert === undefined) return undefined;
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
  };
}

function readPem(option: string, path: string | undefined): string | undefined {
  const text = readOption(option, path, readTextFile);
  if (text === undefined || text.includes("-----BEGIN ")) return text;
  throw new UsageError(`${option} ${path} is not a PEM file: it has no -----BEGIN line.`);
}

function readOption<Content>(
  option: string,
  path: string | undefined,
  read: (path: string) => Content,
): Content | undefined {
  if (path === undefined || path === "") return undefined;
  try {
    return read(expandHome(path));
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    throw new UsageError(`${option}: ${error.message}`);
  }
}
