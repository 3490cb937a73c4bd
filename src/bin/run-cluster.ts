/**
 * Runs a cluster on this machine, in the foreground: a new one, or the nodes that the cluster in the data
 * directory consists of now.
 *
 * Each node is a process, the same that `bun run node` starts. Its log lines appear here with its id. When a
 * node ends, the command that starts it again is printed, and the others go on. To stop the nodes, this
 * process closes their standard input. The operating system does the same if this process is killed, so no
 * node outlives it.
 */

import { mkdirSync } from "node:fs";
import type { Subprocess } from "bun";
import { localClusterIn } from "../cluster/local-cluster.ts";
import { knownNodeIn } from "../cluster/membership/identity.ts";
import { type HttpNode, withHttpPorts } from "../demo/cluster-http.ts";
import { type ClusterOptions, parseClusterOptions } from "../demo/cluster-options.ts";
import { planNodes } from "../demo/cluster-plan.ts";
import { shareSecret } from "../demo/cluster-secret.ts";
import { spawnNode } from "../demo/node-process.ts";
import { bunFileSystem } from "../env/bun-fs.ts";
import { FileError } from "../env/env.ts";
import { attempt } from "../env/file-errors.ts";
import { LineOutput } from "../env/line-output.ts";
import { logLine } from "../env/log-line.ts";
import type { StopRequests } from "../env/stop-requests.ts";
import { systemLimits } from "../env/system-limits.ts";
import { formatAddress, parseAddress } from "../lib/address.ts";
import { ownCommand } from "../lib/own-command.ts";
import { adviceOn } from "../node/command-line/advice.ts";
import { Stop } from "../node/command-line/command-line.ts";
import { howToConnect } from "../node/command-line/how-to-connect.ts";
import { isSettingVariable } from "../node/command-line/settings-variables.ts";
import { EXIT_CODES } from "../node/exit-codes.ts";

/** A start or a stop that takes longer than this is explained. */
const START_NOTICE_MS = 3_000;
const STOP_NOTICE_MS = 1_500;

interface RunningNode {
  readonly id: string;
  readonly address: string;
  readonly httpAddress: string;
  readonly directory: string;
  /** The arguments of `bun run node` that start it. */
  readonly args: readonly string[];
  readonly process: Subprocess<"pipe", "pipe", "pipe">;
  serves: boolean;
  /** The cluster has removed it. */
  removed: boolean;
  /** It knows a leader of every shard. */
  ready: boolean;
  ended: boolean;
}

const output = new LineOutput(1);
const errors = new LineOutput(2);
let options: ClusterOptions;
const nodes: RunningNode[] = [];
let stopping = false;
/** All nodes that ran when this process was asked to stop have stopped as they should. */
let stoppedCleanly = true;
let announced = false;
/** A new cluster needs all its nodes to bootstrap. */
let isNewCluster = false;

/** Returns a function that kills the nodes. */
export function runCluster(argv: readonly string[], requests: StopRequests): () => void {
  options = readOptions(argv);
  const variable = Object.keys(process.env).find(isSettingVariable);
  if (variable !== undefined) {
    complain(
      `${variable} is set, but a local cluster takes its settings from flags; unset it, or use flotilla node`,
    );
    process.exit(EXIT_CODES.usage);
  }
  void requests.first.then(stop);
  if (options.stopWithStdin) requests.followStandardInput();
  for (const node of prepareNodes()) nodes.push(startNode(node));
  setTimeout(explainLateStart, START_NOTICE_MS, []);
  return () => {
    for (const node of nodes) node.process.kill("SIGKILL");
  };
}

function prepareNodes(): readonly HttpNode[] {
  try {
    const failure = `cannot use the data directory ${options.data}`;
    attempt(failure, () => mkdirSync(options.data, { recursive: true }));
    isNewCluster = localClusterIn(bunFileSystem(), options.data)?.isCreated !== true;
    const planned = planNodes(bunFileSystem(), options, systemLimits().memoryBytes, complain);
    if (options.certs === undefined)
      attempt(failure, () => shareSecret(planned.map(({ directory }) => directory)));
    return withHttpPorts(planned, options.httpPort);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    complain(error.message);
    complain(adviceOn(error) ?? "Name another directory with --data.");
    process.exit(EXIT_CODES.failed);
  }
}

function say(line: string): void {
  output.write(options.logFormat === "json" && !options.asJson ? logLine("json", "info", line) : `${line}\n`);
}

function complain(line: string): void {
  errors.write(options.logFormat === "json" ? logLine("json", "warn", line) : `${line}\n`);
}

/** Prints a log line of a node with the node's id. */
function relay(id: string, line: string): void {
  // While all nodes stop, warnings about lost peers are noise.
  if (stopping && /^\S+( warn |"level":"warn")/.test(line)) return;
  if (line.startsWith('{"time"')) errors.write(`{"source":${JSON.stringify(id)},${line.slice(1)}\n`);
  else complain(`${id} | ${line}`);
}

function readOptions(argv: readonly string[]): ClusterOptions {
  try {
    return parseClusterOptions(argv);
  } catch (error) {
    if (!(error instanceof Stop)) throw error;
    (error.exitCode === 0 ? output : errors).write(`${error.message}\n`);
    process.exit(error.exitCode);
  }
}

function startNode({ id, address, httpAddress, directory, args }: HttpNode): RunningNode {
  const { process: child, ended } = spawnNode(args, {
    onServes: () => {
      node.serves = true;
    },
    onReady: () => {
      node.ready = true;
      announceWhenReady();
    },
    onLog: (line) => relay(id, line),
  });
  const node: RunningNode = {
    id,
    address,
    httpAddress,
    directory,
    args,
    process: child,
    serves: false,
    removed: false,
    ready: false,
    ended: false,
  };
  void ended.then(() => onEnd(node));
  return node;
}

function announceWhenReady(): void {
  const alive = nodes.filter((node) => !node.ended);
  if (announced || stopping || alive.length === 0 || !alive.every((node) => node.ready)) return;
  announced = true;
  const count = alive.length === nodes.length ? `${nodes.length}` : `${alive.length} of ${nodes.length}`;
  if (options.asJson) {
    const started = alive.map((node) => ({
      id: node.id,
      address: node.address,
      pid: node.process.pid,
      http: httpUrlOf(node),
    }));
    say(JSON.stringify({ event: "ready", nodes: started }));
    return;
  }
  const ca = knownNodeIn(bunFileSystem(), alive[0]!.directory)?.security?.tls?.ca;
  const processes = alive.map((node) => `${node.id} is process ${node.process.pid}`).join(", ");
  say(
    `${count} node${nodes.length === 1 ? " serves" : "s serve"} on ${addressesOf(nodes)} (${processes}); ` +
      `connect with: ${howToConnect(alive[0]!.address, ca)}; Ctrl-C stops`,
  );
  say(`Console and HTTP API: ${alive.map(httpUrlOf).join(", ")}`);
}

function httpUrlOf({ directory, httpAddress }: RunningNode): string {
  const hasCertificate = knownNodeIn(bunFileSystem(), directory)?.security?.tls !== undefined;
  return `${hasCertificate ? "https" : "http"}://${httpAddress}`;
}

/** `127.0.0.1:7001-7003` if the ports follow each other. */
function addressesOf(all: readonly RunningNode[]): string {
  const first = parseAddress(all[0]!.address)!;
  const isRow = all.every(
    ({ address }, at) => address === formatAddress({ ...first, port: first.port + at }),
  );
  if (!isRow) return all.map(({ address }) => address).join(", ");
  return all.length === 1 ? all[0]!.address : `${all[0]!.address}-${first.port + all.length - 1}`;
}

/** Reports each change in what the start waits for. `reported` has the lines of the previous call. */
function explainLateStart(reported: readonly string[]): void {
  if (announced || stopping) return;
  const alive = nodes.filter((node) => !node.ended);
  const starting = alive.filter((node) => !node.serves).map((node) => node.id);
  const leaderless = alive.filter((node) => node.serves && !node.ready).map((node) => node.id);
  const lines: string[] = [];
  if (starting.length > 0) lines.push(`still starting: ${starting.join(", ")}`);
  if (leaderless.length > 0) lines.push(`still waiting for leaders of all shards: ${leaderless.join(", ")}`);
  for (const line of lines) if (!reported.includes(line)) complain(line);
  setTimeout(explainLateStart, START_NOTICE_MS, lines);
}

function onEnd(node: RunningNode): void {
  node.ended = true;
  const { exitCode, signalCode } = node.process;
  node.removed = exitCode === EXIT_CODES.removed;
  if (!stopping && isNewCluster && !node.serves) {
    complain(
      `${node.id} could not start, and a new cluster needs all its nodes. Fix the problem above; if a port is in use, choose another first port with --port.`,
    );
    stoppedCleanly = false;
    stop();
  } else if (!stopping) {
    const how = signalCode === null ? `ended with exit code ${exitCode}` : `was killed by ${signalCode}`;
    // A node that could not start has just logged the reason.
    const what = node.serves ? `${how}; start it again with` : "could not start; fix the problem, then run";
    if (!node.removed) complain(`${node.id} ${what}: ${ownCommand("node", node.args, process.env)}`);
    warnOfMinority();
    announceWhenReady();
  } else if (exitCode !== EXIT_CODES.stopped && !node.removed) stoppedCleanly = false;
  if (nodes.some((other) => !other.ended)) return;
  if (!stopping) complain("all nodes have ended");
  process.exit(stopping && stoppedCleanly ? EXIT_CODES.stopped : EXIT_CODES.failed);
}

/**
 * Warns when the remaining nodes are no majority. Nodes that the user has started again are not known here.
 */
function warnOfMinority(): void {
  const left = nodes.filter((other) => !other.ended).map((other) => other.id);
  const count = nodes.filter((other) => !other.removed).length;
  if (left.length === 0 || left.length > count / 2) return;
  complain(
    `only ${left.join(" and ")} of ${count} nodes left, which is not a majority: the cluster serves only stale reads ` +
      "until another node is up",
  );
}

/** Stops the nodes gracefully. This process ends with the last one (`onEnd`). */
function stop(): void {
  stopping = true;
  if (nodes.length === 0) process.exit(EXIT_CODES.stopped);
  setTimeout(() => {
    const late = nodes.filter((node) => !node.ended).map((node) => node.id);
    complain(`waiting for ${late.join(", ")} to stop; press Ctrl-C again to kill`);
  }, STOP_NOTICE_MS);
  for (const node of nodes) node.process.stdin.end();
  setTimeout(() => {
    for (const node of nodes.filter((late) => !late.ended)) {
      complain(`${node.id} did not stop within ${options.stopMsMax} ms; killing it`);
      node.process.kill("SIGKILL");
    }
  }, options.stopMsMax);
}
