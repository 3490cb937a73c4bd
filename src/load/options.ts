import { Command, InvalidArgumentError, Option } from "commander";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { QuorumLevel } from "../../protocol/messages.ts";
import { addConnectionOptions, type ConnectionSettings } from "../cli/connection-options.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";
import { DISTRIBUTIONS, type Distribution } from "./distribution.ts";
import { BENCH, type DriverOptions, type LoadProgram } from "./program.ts";
import { WORKLOADS, type WorkloadName } from "./workload.ts";

/** The checked arguments. */
export interface LoadOptions extends DriverOptions {
  readonly connection: ConnectionSettings;
  readonly protocol: string;
  readonly workload: WorkloadName;
  readonly clients: number;
  readonly seconds: number;
  readonly warmupSeconds: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** `undefined` selects the workload's own distribution. */
  readonly distribution: Distribution | undefined;
  /** Operations per second, or `undefined` for a closed loop. */
  readonly rate: number | undefined;
  readonly seed: number;
  /** Whether all keys are written before the measurement. */
  readonly loadKeys: boolean;
  readonly json: boolean;
  readonly keyPrefix: string;
}

/** A request id has 16 bits for the client's number. */
export const CLIENTS_MAX = 65_536;
const KEY_PREFIX_BYTES_MAX = 1024;
const KEYS_MAX = 50_000_000;

/**
 * Parses the arguments. Throws `CommanderError` after it has printed the problem or the help. The help has
 * exit code 0.
 */
export function parseOptions(args: readonly string[], program: LoadProgram = BENCH): LoadOptions {
  const command = benchCommand(program);
  command.parse([...args], { from: "user" });
  const raw = command.opts<RawOptions>();
  if (raw.protocol === "resp" && raw.workload === "stale-get") {
    command.error("error: the Redis protocol has no stale reads, so --protocol resp can't run stale-get");
  }
  if (raw.protocol === "resp" && raw.workload === "e") {
    command.error("error: Redis has no ordered scan, so --protocol resp can't run workload e");
  }
  if (raw.protocol === "etcd" && raw.workload === "e") {
    command.error("error: --protocol etcd has no scans, so it can't run workload e");
  }
  if (raw.protocol === "etcd" && (raw.keyPrefix !== "" || raw.user !== undefined)) {
    command.error("error: --protocol etcd supports neither --key-prefix nor --user");
  }
  if (raw.protocol !== "binary" && (raw.keyspace ?? raw.consistency) !== undefined) {
    command.error("error: --keyspace and --consistency need --protocol binary");
  }
  if (raw.keyPrefix === "" && raw.addr === undefined) {
    command.error(
      "error: without a --key-prefix the load may overwrite existing keys, so --addr is required",
    );
  }
  return {
    connection: raw,
    protocol: raw.protocol,
    workload: raw.workload,
    clients: raw.clients,
    seconds: raw.seconds,
    warmupSeconds: raw.warmup,
    keys: raw.keys,
    valueBytes: raw.valueBytes,
    distribution: raw.distribution,
    rate: raw.rate,
    connections: raw.connections ?? defaultConnections(raw),
    seed: raw.seed,
    loadKeys: raw.loadKeys ?? (raw.preload && raw.workload !== "put"),
    json: raw.json ?? false,
    keyspace: raw.keyspace,
    level: raw.consistency,
    keyPrefix: raw.keyPrefix,
  };
}

/** etcd's own benchmark has some connections that share all clients; with one, its server is slower. */
const ETCD_CONNECTIONS = 8;

function defaultConnections({ protocol, clients }: RawOptions): number {
  if (protocol === "resp") return clients;
  return protocol === "etcd" ? Math.min(clients, ETCD_CONNECTIONS) : 1;
}

interface RawOptions extends ConnectionSettings {
  readonly protocol: string;
  readonly workload: WorkloadName;
  readonly clients: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly distribution?: Distribution;
  readonly rate?: number;
  readonly connections?: number;
  readonly seed: number;
  readonly loadKeys?: boolean;
  readonly preload: boolean;
  readonly json?: boolean;
  readonly consistency?: QuorumLevel;
  readonly keyPrefix: string;
}

export function benchCommand({ name, drivers, keyPrefix }: LoadProgram = BENCH): Command {
  return addConnectionOptions(new Command(name))
    .description(
      "Measures the throughput and latency of a running cluster. Writes only keys that begin with --key-prefix, and leaves them there.",
    )
    .helpOption("-h, --help", "print this help")
    .addHelpText("after", examples(name))
    .configureOutput({ outputError: (text, write) => write(withoutUrlPassword(text)) })
    .exitOverride()
    .allowExcessArguments(false)
    .addOption(
      new Option("--protocol <name>", "wire protocol").choices(Object.keys(drivers)).default("binary"),
    )
    .addOption(
      new Option("--workload <name>", "what the clients do; a to f are the workloads of the YCSB benchmark")
        .choices(WORKLOADS)
        .default("put"),
    )
    .option("--clients <n>", "number of clients, each with one request in flight", whole(1, CLIENTS_MAX), 64)
    .option("--seconds <s>", "duration of the measurement, in seconds", number(0.1, 86_400), 10)
    .option("--warmup <s>", "seconds of load before the measurement starts", number(0, 3600), 1)
    .option("--keys <n>", "number of keys", whole(1, KEYS_MAX), 100_000)
    .option("--key-prefix <text>", "prefix of all keys", parseKeyPrefix, keyPrefix)
    .option("--value-bytes <n>", "size of a value, in bytes", whole(0, VALUE_BYTES_MAX), 100)
    .addOption(
      new Option(
        "--distribution <name>",
        "how the clients choose their keys (default: depends on the workload)",
      ).choices(DISTRIBUTIONS),
    )
    .option(
      "--rate <n>",
      "start this many operations per second, instead of as many as possible",
      number(0.1, 10_000_000),
    )
    .option(
      "--connections <n>",
      "number of connections: per node with the binary protocol (default: 1), or in total with resp (default: one per client)",
      whole(1, CLIENTS_MAX),
    )
    .option("--seed <n>", "seed of the random number generator", whole(0, 0xffff_ffff), 1)
    .option("--load-keys", "write every key first (automatic for all workloads but put)")
    .option("--no-preload", "do not write the keys first")
    .addOption(
      new Option(
        "--consistency <level>",
        "in a leaderless keyspace, how many replicas must answer each request (default: the setting of the keyspace)",
      ).choices(["one", "quorum", "all"]),
    )
    .option("--json", "print the result as one line of JSON");
}

const examples = (name: string): string => `
Workloads of YCSB: a (50% reads), b (95% reads), c (reads only), d (latest
keys), e (scans), f (read-modify-write). With --rate, latency includes the time
that an operation waits for an idle client. Ctrl-C ends the run with a report.

Examples:
  ${name} --addr 127.0.0.1:7001
      64 clients write for 10 seconds
  ${name} --addr 127.0.0.1:7001 --workload b --rate 5000
      latency at 5,000 operations per second, 95% of them reads

Exit codes: 0 measured, 1 no operation succeeded, 2 bad usage.
`;

function parseKeyPrefix(text: string): string {
  if (Buffer.byteLength(text) <= KEY_PREFIX_BYTES_MAX) return text;
  throw new InvalidArgumentError(`Expected at most ${KEY_PREFIX_BYTES_MAX} bytes.`);
}

function number(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = text.trim() === "" ? Number.NaN : Number(text);
    if (!(value >= min && value <= max))
      throw new InvalidArgumentError(`Expected a number from ${min} to ${max}.`);
    return value;
  };
}

function whole(min: number, max: number): (text: string) => number {
  const parse = number(min, max);
  return (text) => {
    const value = parse(text);
    if (!Number.isInteger(value)) throw new InvalidArgumentError("Expected a whole number.");
    return value;
  };
}
