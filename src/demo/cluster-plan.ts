/**
 * Which nodes `flotilla start` runs: those of a new cluster, or those that the cluster in the data directory
 * consists of now.
 */
import { join } from "node:path";
import { type DisplacedNode, type LocalNode, localClusterIn } from "../cluster/local-cluster.ts";
import type { FileSystem } from "../env/env.ts";
import { formatAddress, parseAddress } from "../lib/address.ts";
import { ownCommand } from "../lib/own-command.ts";
import { BLOCK_CACHE_SHARE_MAX } from "../memory/memory-shares.ts";
import { DEFAULT_HOST, DEFAULT_PORT, reachableHost } from "../settings/config.ts";
import { MEMORY_MIB_MIN } from "../settings/plain-settings.ts";
import { type ClusterOptions, DEFAULT_NODES } from "./cluster-options.ts";

/** A node to start, and the arguments of `bun run node` for it. */
export interface PlannedNode {
  readonly id: string;
  readonly address: string;
  readonly directory: string;
  readonly args: readonly string[];
}

/** `complain` gets sentences for the user. */
export function planNodes(
  fs: FileSystem,
  options: ClusterOptions,
  machineBytes: number,
  complain: (line: string) => void,
): readonly PlannedNode[] {
  const nodes = chooseNodes(fs, options, complain);
  const flags = memoryFlags(options, nodes.length, machineBytes);
  return nodes.map((node) => ({ ...node, args: [...node.args, ...flags] }));
}

/**
 * The flag that gives each of `count` nodes an equal share of the machine, unless the user has set it. The
 * share is large enough for `--block-cache-mib`, so that the launcher's choice does not stop the nodes.
 */
export function memoryFlags(
  { memory: { memoryMib, blockCacheMib = 0 } }: Pick<ClusterOptions, "memory">,
  count: number,
  machineBytes: number,
): readonly string[] {
  if (memoryMib !== undefined) return [];
  const machineMib = Math.floor(machineBytes / 2 ** 20);
  const forCache = Math.min(machineMib, blockCacheMib / BLOCK_CACHE_SHARE_MAX);
  return ["--memory-mib", String(Math.max(Math.floor(machineMib / count), forCache, MEMORY_MIB_MIN))];
}

function chooseNodes(
  fs: FileSystem,
  options: ClusterOptions,
  complain: (line: string) => void,
): readonly PlannedNode[] {
  const existing = localClusterIn(fs, options.data);
  if (existing === undefined) {
    const count = options.nodes ?? DEFAULT_NODES;
    return planCreation(
      options,
      Array.from({ length: count }, (_, at) => ({ id: `n${at + 1}`, address: addressAt(options, at) })),
    );
  }
  const ids = existing.nodes.map(({ id }) => id).join(", ");
  if (options.nodes !== undefined && options.nodes !== existing.nodes.length) {
    complain(
      `${options.data} has the cluster of ${ids}, which keeps its nodes: --nodes ${options.nodes} counts for a new cluster only. To add a ` +
        `node, run: ${ownCommand("node", ["--id", "<name>", "--port", "<port>", "--join", existing.nodes[0]!.address], process.env)}`,
    );
  }
  for (const node of existing.displaced) complain(whyNotStarted(node));
  const wanted = existing.nodes.map((node, at) => addressAt(options, at, node.address));
  // After a replacement, the nodes may have the wanted addresses in another order.
  const isInPlace = wanted.every((address) => existing.nodes.some((node) => node.address === address));
  const moved = existing.nodes.map((node, at) => (isInPlace ? node : { ...node, address: wanted[at]! }));
  const hasMoved = moved.some(({ address }, at) => address !== existing.nodes[at]!.address);
  const startsAll =
    existing.nodes.every(({ directory }) => directory) &&
    existing.displaced.every(({ isRemoved }) => isRemoved);
  if (!existing.isCreated || ((existing.isAsCreated || hasMoved) && startsAll)) {
    return planCreation(options, moved);
  }
  for (const { id, address, directory } of moved) {
    if (directory !== undefined) continue;
    complain(
      `${id} (${address}) belongs to the cluster too, but its data is not in ${options.data}: start it where it is`,
    );
  }
  const here = moved.filter(({ directory }) => directory !== undefined);
  return here.map((node) => planRestart(options, node, moved, existing.nodes));
}

function whyNotStarted({ id, address, directory, by, isRemoved }: DisplacedNode): string {
  const remedy = isRemoved
    ? `${id} was removed, so delete ${directory} once ${ownCommand("doctor", ["--addr", address], process.env)} reports no missing replicas`
    : `To finish the replacement, run: ${ownCommand("replace", [id, by, "--addr", address, "--wait"], process.env)}`;
  return `not starting ${id}: ${by} has its address ${address}. ${remedy}`;
}

/** All nodes get the same list. It can also tell the nodes of an existing cluster their new addresses. */
function planCreation(
  options: ClusterOptions,
  members: readonly (Pick<PlannedNode, "id" | "address"> & Partial<Pick<LocalNode, "directory">>)[],
): readonly PlannedNode[] {
  const peers = members.map(({ id, address }) => `${id}=${address}`).join(",");
  return members.map(({ id, address, directory = join(options.data, id) }) => {
    const port = String(parseAddress(address)!.port);
    const args = ["--id", id, "--port", port, "--data", directory, "--peers", peers];
    return {
      id,
      address,
      directory,
      args: [...args, ...certificateFlags(options, id), ...options.nodeFlags],
    };
  });
}

/** A node that was started before knows its address and its cluster. */
function planRestart(
  options: ClusterOptions,
  { id, address, directory }: LocalNode,
  members: readonly LocalNode[],
  before: readonly LocalNode[],
): PlannedNode {
  const hasMoved = before.some((node) => node.id === id && node.address !== address);
  const others = members.filter((node) => node.id !== id).map((node) => node.address);
  const join = others.length === 0 ? [] : ["--join", others.join(",")];
  const moves = hasMoved ? ["--port", String(parseAddress(address)!.port), ...join] : [];
  return {
    id,
    address,
    directory: directory!,
    args: [
      "--id",
      id,
      "--data",
      directory!,
      ...moves,
      ...certificateFlags(options, id),
      ...options.nodeFlags,
    ],
  };
}

/** The certificate of a node, as flags. */
function certificateFlags(options: ClusterOptions, id: string): readonly string[] {
  if (options.certs === undefined) return [];
  const file = (name: string): string => join(options.certs!, name);
  const files = ["--tls-cert", file(`${id}.crt`), "--tls-key", file(`${id}.key`), "--tls-ca", file("ca.crt")];
  // All nodes get their certificates together. A later --allow-plain of the user overrides this flag.
  return [...files, "--no-allow-plain"];
}

/** The address of the node at this place. Only what was given differs from the address that it had. */
function addressAt(options: ClusterOptions, place: number, before?: string): string {
  const known = before === undefined ? undefined : parseAddress(before);
  const host = options.host === undefined ? (known?.host ?? DEFAULT_HOST) : reachableHost(options.host);
  const port = options.port === undefined ? (known?.port ?? DEFAULT_PORT + place) : options.port + place;
  return formatAddress({ host, port });
}
