/** The arguments of `flotilla node`. */
import type { Command } from "commander";
import type { KnownNode, LastStart } from "../../cluster/membership/identity.ts";
import { type ExternalPort, formatAddress, parseAddress } from "../../lib/address.ts";
import { leaderPriorityIn, PRIORITY_LABEL, PRIORITY_RULE } from "../../settings/cluster-settings.ts";
import { DEFAULT_HOST, DEFAULT_PORT, type NodeConfig, reachableHost } from "../../settings/config.ts";
import type { SettingTexts } from "../../settings/node-settings.ts";
import { type EXIT_OK, type EXIT_USAGE, newCommand, parseOptions, Stop } from "./command-line.ts";
import { httpConfigOf } from "./http-arguments.ts";
import { securityOf } from "./security-arguments.ts";
import { addSettingFlags, Settings } from "./setting-flags.ts";
import type { Variables } from "./settings-variables.ts";

/** `stop`: print `text` (the help, the version, or an error) and exit with `exitCode`. */
export type ParsedArguments =
  | {
      readonly kind: "run";
      readonly config: NodeConfig;
      readonly warnings: readonly string[];
      readonly stopWithStdin: boolean;
      /** Print JSON to standard output. */
      readonly asJson: boolean;
    }
  | { readonly kind: "stop"; readonly text: string; readonly exitCode: typeof EXIT_OK | typeof EXIT_USAGE };

interface Flags extends SettingTexts {
  readonly config?: string;
  readonly stopWithStdin?: boolean;
  readonly json?: boolean;
}

/**
 * Reads the arguments of `flotilla node`. Bad usage is a result, not an exception. `knownIn` reads a data
 * directory, whose node goes on with the address, labels and security settings that it had, unless the
 * arguments have others. `name`: the command as users type it.
 */
export function parseNodeConfig(
  argv: readonly string[],
  knownIn: (directory: string) => KnownNode | undefined = () => undefined,
  name = "flotilla node",
  variables: Variables = {},
): ParsedArguments {
  let settings: Settings | undefined;
  try {
    const flags = parseOptions<Flags>(nodeCommand(name), argv);
    settings = new Settings(flags, flags.config, variables);
    const config = configOf(settings, knownIn);
    return {
      kind: "run",
      config,
      warnings: labelWarnings(config),
      stopWithStdin: flags.stopWithStdin === true,
      asJson: flags.json === true,
    };
  } catch (error) {
    if (!(error instanceof Stop)) throw error;
    return {
      kind: "stop",
      text: settings?.withVariableNames(error.message) ?? error.message,
      exitCode: error.exitCode,
    };
  }
}

export function nodeCommand(name: string): Command {
  const description = "Runs one node: a complete store alone, or a member of a cluster.";
  return addSettingFlags(newCommand(name, description, examples(name)))
    .option(
      "--config <file>",
      "read settings from this TOML file, whose keys are the names of the flags; a flag overrides the file",
    )
    .option("--stop-with-stdin", "stop when standard input ends, for example because the parent process died")
    .option("--json", "print JSON lines, one when the node serves and one when it is ready");
}

const examples = (name: string): string => `
Examples:
  ${name} --id n1
      a one-node store on port ${DEFAULT_PORT}, data in ./data/n1
  ${name} --id n2 --port 7002 --peers n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003
      the second node of a new cluster of three
  ${name} --id n4 --port 7004 --join 127.0.0.1:7001
      a fourth node, which joins the running cluster
  ${name} --id n4 --port 7004 --join 127.0.0.1:7001 --replaces n3
      a node that takes the place of n3
  ${name} --data ./data/n4
      the same node again, with the settings that its data directory remembers
  ${name} --config node.toml --log-level debug
      settings from a file, for example:
        id = "n1"
        port = 7001
        peers = "n1=10.0.0.1:7001,n2=10.0.0.2:7001,n3=10.0.0.3:7001"

Each setting has an environment variable: FLOTILLA_NODE_LOG_LEVEL is --log-level.
Flags override variables, and variables override the file.

Exit codes: 0 stopped as asked, 1 could not start, 2 bad usage, 3 removed from its cluster,
4 the cluster refuses its data directory, 70 a bug, 74 a disk that can no longer be trusted.
`;

function configOf(settings: Settings, knownIn: (directory: string) => KnownNode | undefined): NodeConfig {
  const given = settings.get("id");
  const directory = settings.get("data") ?? (given === undefined ? undefined : `./data/${given}`);
  const found = directory === undefined ? undefined : knownIn(directory);
  const id = given ?? found?.id;
  if (id === undefined || directory === undefined) {
    throw new Stop("--id is missing: each node needs a name, for example --id n1");
  }
  // The node itself refuses the directory of another one.
  const known = found?.id === id ? found : undefined;
  const members = settings.get("peers") ?? [];
  const self = members.find((member) => member.id === id);
  if (members.length > 0 && self === undefined) {
    const known = members.map((member) => member.id).join(", ");
    throw new Stop(`${settings.nameOf("peers")} must list this node too: ${id} is not among ${known}`);
  }
  const listens = settings.get("host") ?? settings.get("port") ?? settings.get("advertise");
  const last = known?.isDerived === true && listens !== undefined ? undefined : known;
  const port = settings.get("port") ?? self?.port ?? last?.port ?? DEFAULT_PORT;
  if (self !== undefined && self.port !== port) {
    throw new Stop(
      `${settings.nameOf("port")} is ${port}, but ${settings.nameOf("peers")} says that ${id} listens on ${self.port}`,
    );
  }
  const host = settings.get("host") ?? self?.host ?? last?.host ?? DEFAULT_HOST;
  const byDefault =
    last === undefined ? formatAddress({ host: reachableHost(host), port }) : movedAddress(last, host, port);
  const seeds = settings.get("join");
  if (seeds !== undefined && members.length > 0) {
    throw new Stop("--join and --peers exclude each other: --peers creates a cluster, --join joins one");
  }
  const replaces = settings.get("replaces");
  if (replaces !== undefined && seeds === undefined) {
    throw new Stop(`${settings.nameOf("replaces")} needs --join with the address of a member`);
  }
  if (replaces === id) {
    throw new Stop(`${id} cannot replace itself: give the new node a new --id and an empty data directory`);
  }
  const address = settings.get("advertise") ?? self?.address ?? byDefault;
  return {
    id,
    host,
    port,
    dataDirectory: directory,
    address,
    external: externalPortOf(settings, port, address),
    http: httpConfigOf(settings, host, port),
    labels: givenLabels(settings) ?? known?.labels ?? {},
    members,
    ...(seeds === undefined ? {} : { seeds, joinToken: joinTokenOf(settings, known) }),
    replaces: seeds === undefined ? known?.replaces : replaces,
    supersedeStart: settings.get("supersedeStart"),
    keepRedeliveryOff: settings.get("keepRedeliveryOff"),
    ...settings.plain(),
    ...securityOf(settings, known?.security),
    timings: settings.timings(),
  };
}

function givenLabels(settings: Settings): NodeConfig["labels"] {
  const labels = settings.get("label");
  if (labels === undefined || leaderPriorityIn(labels) !== undefined) return labels;
  throw new Stop(
    `${settings.nameOf("label")}: ${PRIORITY_LABEL} must ${PRIORITY_RULE}, found "${labels[PRIORITY_LABEL]}"`,
  );
}

/**
 * A data directory may have stored any value for `leader-priority`, so an invalid one must not prevent a
 * start.
 */
function labelWarnings({ labels = {} }: NodeConfig): readonly string[] {
  if (leaderPriorityIn(labels) !== undefined) return [];
  return [
    `the label ${PRIORITY_LABEL} must ${PRIORITY_RULE}, found "${labels[PRIORITY_LABEL]}"; the node uses priority 0`,
  ];
}

function externalPortOf(settings: Settings, mainPort: number, own: string): ExternalPort | undefined {
  const port = settings.get("externalPort");
  const addresses = settings.get("externalAddresses");
  if (port === undefined && addresses === undefined) return undefined;
  if (port === undefined) throw new Stop(`${settings.nameOf("externalAddresses")} needs --external-port`);
  if (addresses === undefined)
    throw new Stop(`${settings.nameOf("externalPort")} needs --external-addresses`);
  if (port === mainPort || port === settings.get("httpPort"))
    throw new Stop(
      `${settings.nameOf("externalPort")} must differ from the node's other ports, found ${port}`,
    );
  if (!addresses.has(own))
    throw new Stop(
      `${settings.nameOf("externalAddresses")} must list this node's advertised address ${own} before a =`,
    );
  return { port, addresses };
}

/** A member has used its token, so the file may be gone. */
function joinTokenOf(settings: Settings, known: KnownNode | undefined): string | undefined {
  const isUsed = known?.isMember === true && settings.textOf("joinTokenFile") !== undefined;
  return isUsed ? "" : settings.get("joinTokenFile");
}

/**
 * The address of a node that now listens on `host` and `port`. What `--advertise` had set to something else
 * stays.
 */
function movedAddress(last: LastStart, host: string, port: number): string {
  const before = parseAddress(last.address)!;
  const isEveryAddress = reachableHost(host) !== host;
  const followsHost = before.host === reachableHost(last.host) && !isEveryAddress;
  return formatAddress({
    host: followsHost ? host : before.host,
    port: before.port === last.port ? port : before.port,
  });
}
