import type { NodeId } from "../../protocol/ids.ts";
import type { FileSystem } from "../env/env.ts";
import { StartError } from "../settings/start-error.ts";
import { type Identity, identityIn } from "./membership/identity.ts";

export interface LocalNode {
  readonly id: NodeId;
  readonly address: string;
  /** `undefined`: its data is not here. */
  readonly directory: string | undefined;
}

/** A node that cannot start, because another node took its address while it was down. */
export interface DisplacedNode extends LocalNode {
  readonly by: NodeId;
  readonly isRemoved: boolean;
}

/** A cluster whose nodes have their data side by side in one directory. */
export interface LocalCluster {
  /** The nodes that it consists of now, sorted by id, without the displaced ones. */
  readonly nodes: readonly LocalNode[];
  readonly displaced: readonly DisplacedNode[];
  /** These nodes create it, or created it, and no other has joined or left. */
  readonly isAsCreated: boolean;
  /** It may miss nodes that have never run. */
  readonly isCreated: boolean;
}

/**
 * The cluster with data in the subdirectories of `directory`; of several, the one with most nodes there.
 * `undefined`: there is none.
 */
export function localClusterIn(fs: FileSystem, directory: string): LocalCluster | undefined {
  const found = new Map<Identity, string>();
  for (const name of fs.list(directory)) {
    const identity = readable(fs, `${directory}/${name}`);
    if (identity !== undefined) found.set(identity, `${directory}/${name}`);
  }
  const newest = newestOfLargest([...found.keys()]);
  if (newest === undefined) return undefined;
  const { clusterId, incarnations, nodes } = newest.metadata;
  const own = [...found.keys()].filter((one) =>
    clusterId === "" ? nameOf(one) === nameOf(newest) : isIn(one, clusterId, incarnations),
  );
  const members = clusterId === "" ? newest.initialMembers : membersOf(nodes, own);
  const all = members.map(({ id, address }): LocalNode => {
    const identity = own.find((one) => one.node === id);
    const existing = fs.exists(`${directory}/${id}/identity.json`) ? `${directory}/${id}` : undefined;
    return { id, address, directory: identity === undefined ? existing : found.get(identity) };
  });
  all.sort((a, b) => (a.id < b.id ? -1 : 1));
  const displaced = displacedOf(all, nodes, own);
  const initial = newest.initialMembers.map(({ id }) => id);
  return {
    nodes: all.filter((node) => !displaced.some(({ id }) => id === node.id)),
    displaced,
    isAsCreated: all.length > 0 && initial.join() === all.map(({ id }) => id).join(),
    isCreated: clusterId !== "",
  };
}

/** A node with a damaged identity is started all the same, and says what is wrong. */
function readable(fs: FileSystem, directory: string): Identity | undefined {
  try {
    return identityIn(fs, directory);
  } catch (error) {
    if (error instanceof StartError) return undefined;
    throw error;
  }
}

/** What the nodes of one cluster have in common. */
function nameOf({ metadata, initialMembers }: Identity): string {
  return metadata.clusterId === "" ? initialMembers.map(({ id }) => id).join() : metadata.clusterId;
}

function newestOfLargest(identities: readonly Identity[]): Identity | undefined {
  const sizeOf = (one: Identity): number =>
    identities.filter((other) => nameOf(other) === nameOf(one)).length;
  return [...identities]
    .filter((one) => nameOf(one) !== "")
    .sort((a, b) => sizeOf(b) - sizeOf(a) || b.metadata.version - a.metadata.version)[0];
}

/** Also a node that was stopped before it knew that the cluster was created. */
function isIn(one: Identity, clusterId: string, incarnations: Readonly<Record<string, string>>): boolean {
  return one.metadata.clusterId === clusterId || incarnations[one.node] === one.incarnation;
}

/** A removed node may still be needed to pass on its shards. Once it is not, it has noted so. */
function membersOf(nodes: Identity["metadata"]["nodes"], own: readonly Identity[]) {
  return Object.entries(nodes)
    .filter(([id, { state }]) => {
      return state !== "removed" || own.some((one) => one.node === id && !one.isRemoved);
    })
    .map(([id, { address }]) => ({ id: id as NodeId, address }));
}

/**
 * Of two nodes with one address, a node yields if it was removed, or if it stopped before the other one
 * joined.
 */
function displacedOf(
  all: readonly LocalNode[],
  nodes: Identity["metadata"]["nodes"],
  own: readonly Identity[],
): readonly DisplacedNode[] {
  const members = all.filter(({ id }) => nodes[id]?.state !== "removed");
  return all.flatMap((node) => {
    const known = own.find((one) => one.node === node.id)?.metadata;
    if (known === undefined) return [];
    const isRemoved = !members.includes(node);
    const successor = members.find(
      ({ id, address }) =>
        id !== node.id && address === node.address && (isRemoved || !Object.hasOwn(known.nodes, id)),
    );
    return successor === undefined ? [] : [{ ...node, by: successor.id, isRemoved }];
  });
}
