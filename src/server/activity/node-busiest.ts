import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../../protocol/ids.ts";
import { type Busiest, type BusyKey, type Estimate, sumOf } from "../../health/busiest.ts";
import { bytesOfName, prefixEnd } from "../../lib/bytes.ts";
import { bytesAsJson, bytesFromJson } from "../../lib/json-bytes.ts";
import type { Permissions } from "../../security/permissions.ts";
import type { Sample } from "./request-sampler.ts";

/** More than the console shows, because a key's rank on one node may be lower than in the cluster. */
const KEYS_MAX = 200;

/**
 * The busiest commands of this node's clients, and the busiest keys among those that a user may see. Without `permissions`, the cluster
 * has no users. `nameOf` returns an empty name for a keyspace that was dropped.
 */
export function nodeBusiest(
  samples: readonly Sample[],
  permissions: Permissions | undefined,
  nameOf: (keyspace: KeyspaceId) => string,
): Busiest {
  const counted = samples.filter(({ weight }) => weight > 0);
  const { commands, keys } = sumOf(counted.map((sample) => estimatesOf(sample, nameOf)));
  const visible = keys.filter((key) => key.keyspace !== "" && maySee(permissions, key));
  return { commands, keys: visible.slice(0, KEYS_MAX) };
}

/** The name of a key may be a secret, such as a session token. So permission to read keys is not enough to learn their names. */
export function mayListKeys(permissions: Permissions | undefined): boolean {
  return permissions?.mayRun("scan") ?? true;
}

export function maySee(permissions: Permissions | undefined, { keyspace, key, hash }: BusyKey): boolean {
  if (permissions === undefined) return true;
  if (!mayListKeys(permissions) || !permissions.mayUseKeyspace(keyspace)) return false;
  const bytes = bytesFromJson(key)!;
  // The end of a long key is unknown, so the user must be allowed to read every key with that beginning.
  return hash === undefined
    ? permissions.mayUseKey(bytes, "read")
    : permissions.mayUseRange(bytes, prefixEnd(bytes), "read");
}

function estimatesOf(sample: Sample, nameOf: (keyspace: KeyspaceId) => string): Busiest {
  const { protocol, command, weight, stride } = sample;
  const keyspace = sample.keyspace === undefined ? DEFAULT_KEYSPACE : nameOf(sample.keyspace);
  // A request counts once for a key that it names twice, as a transaction does that compares a key and then writes it.
  const distinct = sample.keys.filter(
    (key, at, all) => all.findIndex(({ name, hash }) => name === key.name && hash === key.hash) === at,
  );
  return {
    commands: [{ protocol, command, ...estimateOf(weight) }],
    keys: distinct.map(({ name, hash }) => ({
      keyspace,
      key: bytesAsJson(bytesOfName(name)),
      hash,
      ...estimateOf(weight * stride),
      commands: { [command]: weight * stride },
    })),
  };
}

/** The Horvitz-Thompson estimate for one observation that was made with the probability 1 / `weight`. */
function estimateOf(weight: number): Estimate {
  return { requests: weight, variance: weight * (weight - 1) };
}
