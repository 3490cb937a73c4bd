/** The ports, directories and processes of the demo's nodes. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Subprocess } from "bun";
import type { FileSystem } from "../env/env.ts";
import { formatAddress, parseAddress } from "../lib/address.ts";
import { DEFAULT_HOST } from "../settings/config.ts";
import { freePortFor, type HttpNode, withHttpPorts } from "./cluster-http.ts";
import { parseClusterOptions } from "./cluster-options.ts";
import { memoryFlags, planNodes } from "./cluster-plan.ts";
import { shareSecret } from "./cluster-secret.ts";
import type { ControllerParts } from "./controller.ts";
import { isFree } from "./free-ports.ts";
import { spawnNode } from "./node-process.ts";
import { type LaunchedNode, type NodeLauncher, Refusal } from "./supervised-node.ts";

const LOG_LINES_KEPT = 3;
const PORT_MAX = 65_535;

export interface DemoPlan extends Pick<ControllerParts, "founders" | "prepareJoin"> {
  readonly consolePort: number;
}

/** Plans the cluster that `flotilla start` would run in the directory `data`. */
export function planDemo(fs: FileSystem, firstPort: number, data: string, machineBytes: number): DemoPlan {
  const options = parseClusterOptions(["--port", String(firstPort), "--data", data]);
  const planned = planNodes(fs, options, machineBytes, () => {});
  const nodes = [...withHttpPorts(planned, undefined)];
  shareSecret(nodes.map(({ directory }) => directory));
  // The ports of a stopped node look free.
  const nodePorts = (): number[] =>
    nodes.flatMap(({ address, httpAddress }) => [address, httpAddress].map((at) => parseAddress(at)!.port));
  const consolePort = freePortFor(firstPort - 1, new Set(nodePorts()));
  const prepareJoin = (seeds: readonly string[], token: string): NodeLauncher => {
    const taken = [consolePort, ...nodePorts()];
    let port = firstPort;
    while (port <= PORT_MAX && (taken.includes(port) || !isFree(port))) port++;
    if (port > PORT_MAX) throw new Refusal("cannot add a node: no port is free");
    const id = `n${nodes.length + 1}`;
    const directory = join(data, id);
    shareSecret([nodes[0]!.directory, directory]);
    const args = ["--id", id, "--port", String(port), "--data", directory, ...options.nodeFlags];
    args.push(...memoryFlags(options, nodes.length + 1, machineBytes));
    const tokenFile = join(data, `${id}.token`);
    writeFileSync(tokenFile, token);
    args.push("--join", seeds.join(","), "--join-token-file", tokenFile);
    const address = formatAddress({ host: DEFAULT_HOST, port });
    nodes.push(...withHttpPorts([{ id, address, directory, args }], undefined, taken));
    return launcherOf(nodes.at(-1)!);
  };
  return { founders: nodes.map(launcherOf), prepareJoin, consolePort };
}

function launcherOf({ id, address, httpAddress, directory, args }: HttpNode): NodeLauncher {
  return { id, address, httpAddress, directory, launch: (...listeners) => launch(args, ...listeners) };
}

function launch(
  args: readonly string[],
  onServes: () => void,
  onReady: () => void,
  onJoined: (text: string) => void,
): LaunchedNode {
  const log: string[] = [];
  const onLog = (line: string): void => {
    if (/^\S+ has joined the cluster\./.test(line)) onJoined(line);
    else if (log.push(line) > LOG_LINES_KEPT) log.shift();
  };
  const { process: child, ended } = spawnNode(args, { onServes, onReady, onLog });
  let guard: Subprocess | undefined;
  return {
    pid: child.pid,
    ended: ended.then(() => {
      guard?.kill("SIGKILL");
      return { exitCode: child.exitCode, signal: child.signalCode, log: log.join("\n") };
    }),
    kill: () => child.kill("SIGKILL"),
    stop: () => child.kill("SIGTERM"),
    pause: () => {
      guard ??= resumeWhenOrphaned(child.pid);
      child.kill("SIGSTOP");
    },
    resume: () => child.kill("SIGCONT"),
  };
}

/**
 * A paused node cannot notice that this process was killed. This shell notices, and resumes the node so that
 * it stops by itself.
 */
function resumeWhenOrphaned(pid: number): Subprocess | undefined {
  // An image without a shell needs no guard: its processes end with the container.
  if (Bun.which("/bin/sh") === null) return undefined;
  return Bun.spawn(["/bin/sh", "-c", `read -r _; kill -CONT ${pid}`], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
}
