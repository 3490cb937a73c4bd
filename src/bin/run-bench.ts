/** Runs the load generator in this process, for `flotilla bench` and `bun run load`. */
import { CommanderError } from "commander";
import { askSecret } from "../cli/ask-secret.ts";
import { UsageError } from "../cli/command.ts";
import { clientOptions } from "../cli/connection-options.ts";
import { failureText } from "../cli/failure.ts";
import { logIn } from "../cli/password-file.ts";
import { type ClientOptions, connect, FlotillaError } from "../client/client.ts";
import { bunTransport } from "../env/bun-transport.ts";
import { StopRequests } from "../env/stop-requests.ts";
import { systemClock } from "../env/system-clock.ts";
import { parseAddress } from "../lib/address.ts";
import { utf8 } from "../lib/bytes.ts";
import { ownCommand } from "../lib/own-command.ts";
import { escapeControls } from "../lib/printable-text.ts";
import { seededRandom } from "../lib/prng.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";
import type { DriverDependencies } from "../load/driver.ts";
import { makeValues } from "../load/keys.ts";
import { bench } from "../load/load.ts";
import { type LoadOptions, parseOptions } from "../load/options.ts";
import type { LoadProgram } from "../load/program.ts";
import { createProgress } from "../load/progress.ts";
import { jsonLine, textReport } from "../load/report.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** Returns the exit code: 1 if no operation succeeded, 2 for invalid arguments. */
export async function runBench(
  args: readonly string[],
  program: LoadProgram,
  variables: Variables,
): Promise<number> {
  try {
    const options = parseOptions(args, program);
    const deps = driverDependencies(options, await connectionOptions(options, variables));
    const { summary, resends, seconds } = await bench(options, {
      driver: program.drivers[options.protocol]!(deps, options),
      clock: deps.clock,
      progress: createProgress(process.stderr),
      interrupted: new StopRequests((exitCode) => process.exit(exitCode)).first,
    });
    if (!options.json || program.alwaysPrintsText)
      console.log(textReport({ ...options, seconds }, summary, resends));
    if (options.json) console.log(jsonLine(options, summary, resends));
    else if (summary.succeeded > 0 && options.keyPrefix !== "") process.stderr.write(cleanupHint(options));
    return summary.succeeded > 0 ? 0 : 1;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    const text =
      error instanceof FlotillaError ? failureText(error) : withoutUrlPassword((error as Error).message);
    process.stderr.write(`error: ${text.split("\n").map(escapeControls).join("\n")}\n`);
    return error instanceof UsageError ? 2 : 1;
  }
}

/**
 * Tries the options with the client library, which explains failures.
 */
async function connectionOptions(
  { connection, protocol }: LoadOptions,
  variables: Variables,
): Promise<ClientOptions> {
  const hasTerminal = process.stdin.isTTY === true && process.stderr.isTTY === true;
  const given = await clientOptions(connection, variables, hasTerminal ? askSecret : undefined);
  if (protocol === "binary") (await logIn(connect, given)).close();
  return given;
}

function driverDependencies(options: LoadOptions, connection: ClientOptions): DriverDependencies {
  const { addresses, tls, user = "default", password, requestTimeoutMs } = connection;
  return {
    transport: bunTransport(undefined, tls ? { texts: tls === true ? {} : tls, isDefault: true } : undefined),
    clock: systemClock(),
    addresses: addresses.map((address) => parseAddress(address)!),
    clients: options.clients,
    values: makeValues(options.valueBytes, seededRandom(options.seed).below),
    keyPrefix: utf8(options.keyPrefix),
    login: password === undefined ? undefined : { user, password: Buffer.from(password) },
    requestTimeoutMs,
  };
}

function cleanupHint({ keyPrefix, connection: { addr, keyspace } }: LoadOptions): string {
  const args = [
    ...["--prefix", `${keyPrefix}key0`],
    ...(addr === undefined ? [] : ["--addr", addr]),
    ...(keyspace === undefined ? [] : ["--keyspace", keyspace]),
  ];
  return `To delete the benchmark's keys: ${escapeControls(ownCommand("delete", args, process.env))}\n`;
}
