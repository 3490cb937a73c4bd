import { existsSync } from "node:fs";
import type { Command } from "commander";
import { LOG_LEVELS, type LogFormat } from "../env/env.ts";
import { commandPrefix, ownCommand } from "../lib/own-command.ts";
import { newCommand, numberOption, parseOptions, Stop } from "../node/command-line/command-line.ts";
import { addSettingFlags, allSettings, Settings } from "../node/command-line/setting-flags.ts";
import type { Variables } from "../node/command-line/settings-variables.ts";
import { DEFAULT_HOST, DEFAULT_PORT } from "../settings/config.ts";
import type { SettingKey, SettingTexts } from "../settings/node-settings.ts";
import type { GivenSettings } from "../settings/plain-settings.ts";
import { flagOf } from "../settings/setting.ts";
import { completeTimings, timingsOf } from "../settings/timings.ts";

const NODES_MAX = 9;
export const DEFAULT_NODES = 3;

export interface ClusterOptions {
  /** `undefined`: not given, as the next two. */
  readonly nodes: number | undefined;
  readonly host: string | undefined;
  readonly port: number | undefined;
  /** The HTTP port of the first node, if given. */
  readonly httpPort: number | undefined;
  readonly data: string;
  readonly stopWithStdin: boolean;
  /** Print JSON to standard output. */
  readonly asJson: boolean;
  readonly logFormat: LogFormat;
  /** A directory with certificates as `bun run certs` makes them. */
  readonly certs: string | undefined;
  /** The flags that every node gets. */
  readonly nodeFlags: readonly string[];
  /** The settings that bound a node's share of the memory, if they are given. */
  readonly memory: Pick<GivenSettings, "memoryMib" | "blockCacheMib">;
  /** A node that takes longer than this to stop is killed. It gives up by itself before that. */
  readonly stopMsMax: number;
}

const examples = (name: string): string => `
Examples:
  ${name}
      three nodes on ports ${DEFAULT_PORT}-${DEFAULT_PORT + 2}, data in ./data/n1, ./data/n2, ./data/n3
  ${name} --nodes 5 --port 8001 --data /tmp/five
`;

/** These settings differ between the nodes, or `bun run cluster` has a flag of its own for them. */
const OWN_SETTINGS: readonly SettingKey[] = [
  "id",
  "port",
  "data",
  "peers",
  "join",
  "replaces",
  "joinTokenFile",
  "supersedeStart",
  "advertise",
  "externalPort",
  "externalAddresses",
  "httpPort",
  "httpBind",
  "httpAdvertise",
  "label",
  "host",
  "tlsCert",
  "tlsKey",
  "tlsCa",
  "logLevel",
];

const SHARED_SETTINGS = allSettings().filter((key) => !OWN_SETTINGS.includes(key));

export function clusterCommand(name: string, variables: Variables = process.env): Command {
  return addSettingFlags(
    newCommand(name, "Runs a cluster of nodes on this machine.", examples(name))
      .option(
        "--nodes <number>",
        `number of nodes of a new cluster, 1 to ${NODES_MAX} (default: ${DEFAULT_NODES})`,
      )
      .option(
        "--port <port>",
        `port of the first node; the others use the ports after it (default: ${DEFAULT_PORT} for a new cluster; existing nodes keep their ports)`,
      )
      .option(
        "--http-port <port>",
        "HTTP port of the first node (default: each node's port + 10000 or the next free one, on loopback only)",
      )
      .option("--data <directory>", "directory that holds the data directories of all nodes", "./data")
      .option(
        "--certs <directory>",
        `directory with a certificate for each node, created by ${ownCommand("certs", [], variables)}; enables TLS`,
      )
      .option("--host <host>", `address that all nodes listen on (default: ${DEFAULT_HOST})`)
      .option(
        "--log-level <level>",
        `lowest severity of the log messages to show: ${LOG_LEVELS.join(", ")}`,
        "warn",
      )
      .option("--stop-with-stdin", "stop when standard input ends")
      .option("--json", "print one line of JSON when the cluster is ready"),
    SHARED_SETTINGS,
  );
}

/** Throws `Stop`. */
export function parseClusterOptions(argv: readonly string[]): ClusterOptions {
  type Flags = SettingTexts & {
    readonly nodes?: string;
    readonly port?: string;
    readonly data: string;
    readonly certs?: string;
    readonly stopWithStdin?: boolean;
    readonly json?: boolean;
  };
  const flags = parseOptions<Flags>(clusterCommand(commandPrefix("start", process.env)), argv);
  const settings = new Settings(flags);
  const passedOn: readonly SettingKey[] = ["host", "logLevel", ...SHARED_SETTINGS];
  for (const key of passedOn) settings.get(key);
  const { memoryMib, blockCacheMib } = settings.plain();
  // Existing nodes may remember their certificates.
  if (settings.getOrDefault("requireTls") && flags.certs === undefined && !existsSync(flags.data)) {
    throw new Stop("--require-tls needs the certificates of the nodes: --certs");
  }
  const nodes = numberOption("--nodes", flags.nodes, NODES_MAX);
  const portMax = 65_536 - (nodes ?? DEFAULT_NODES);
  return {
    nodes,
    host: flags.host,
    port: numberOption("--port", flags.port, portMax),
    httpPort: numberOption("--http-port", flags.httpPort, portMax),
    data: flags.data,
    stopWithStdin: flags.stopWithStdin === true,
    asJson: flags.json === true,
    logFormat: settings.getOrDefault("logFormat"),
    certs: flags.certs,
    nodeFlags: passedOn.flatMap((key) => flagsFor(key, flags[key])),
    memory: { memoryMib, blockCacheMib },
    stopMsMax: timingsOf(completeTimings(settings.timings())).stopMsMax + 3_000,
  };
}

/** The value of a switch is a boolean. */
function flagsFor(key: SettingKey, value: string | boolean | undefined): readonly string[] {
  if (value === undefined) return [];
  if (value === false) return [`--no-${flagOf(key)}`];
  return value === true ? [`--${flagOf(key)}`] : [`--${flagOf(key)}`, value];
}
