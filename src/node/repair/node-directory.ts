import { basename, join, resolve } from "node:path";
import { type Identity, identityIn } from "../../cluster/membership/identity.ts";
import type { FileSystem } from "../../env/env.ts";

export interface NodeDirectory {
  readonly directory: string;
  readonly identity: Identity;
}

const STORES: readonly string[] = ["engine", "quorum", "raft-log"];

/**
 * The node whose data directory `path` is, or is a store of. The stores of a node depend on each other, so
 * the tools never treat one alone. Throws `StartError` if the identity file is damaged.
 */
export function nodeAt(fs: FileSystem, path: string): NodeDirectory | undefined {
  for (const directory of STORES.includes(basename(resolve(path))) ? [path, join(path, "..")] : [path]) {
    const identity = identityIn(fs, directory);
    if (identity !== undefined) return { directory, identity };
  }
  return undefined;
}
