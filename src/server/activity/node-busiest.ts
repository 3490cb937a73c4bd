import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../../protocol/ids.ts";
import type { Busiest, BusyKey } from "../../health/busiest.ts";
import { bytesOfName, prefixEnd } from "../../lib/bytes.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import type { Permissions } from "../../security/permissions.ts";
import type { Sample, SampledKey } from "./request-sampler.ts";

/** More than the console shows, because a key's rank on one node may be lower than in the cluster. */
const KEYS_MAX = 200;

/** The samples that have one key. */
interface KeyTally {
  readonly key: SampledKey;
  readonly samples: Sample[];
  requests: number;
}

/**
 * The busiest commands of this node's clients, and the busiest keys among those that a user may see. Without
 * `permissions`, the cluster has no users. `nameOf` returns an empty name for a keyspace that was dropped.
 */
export function nodeBusiest(
  samples: readonly Sample[],
  permissions: Permissions | undefined,
  nameOf: (keyspace: KeyspaceId) => string,
): Busiest {
  const counted = samples.filter(({ weight }) => weight > 0);
  const commands = [...Map.groupBy(counted, ({ protocol }) => protocol)].flatMap(([protocol, ofProtocol]) =>
    [...Map.groupBy(ofProtocol, ({ command }) => command)].map(([command, same]) => ({
      protocol,
      command,
      requests: same.reduce((sum, { weight }) => sum + weight, 0),
      variance: same.reduce((sum, { weight }) => sum + varianceOf(weight), 0),
    })),
  );
  const keys: BusyKey[] = [];
  for (const tally of talliesOf(counted)) {
    const { name, hash } = tally.key;
    const id = tally.samples[0]!.keyspace;
    const keyspace = id === undefined ? DEFAULT_KEYSPACE : nameOf(id);
    const bytes = bytesOfName(name);
    if (keyspace === "" || !maySee(permissions, keyspace, bytes, hash !== undefined)) continue;
    if (keys.push({ keyspace, key: bytesAsJson(bytes), hash, ...figuresOf(tally) }) === KEYS_MAX) break;
  }
  return { commands, keys };
}

/**
 * The name of a key may be a secret, such as a session token. So permission to read keys is not enough to
 * learn their names.
 */
export function mayListKeys(permissions: Permissions | undefined): boolean {
  return permissions?.mayRun("scan") ?? true;
}

export function maySee(
  permissions: Permissions | undefined,
  keyspace: string,
  key: Uint8Array,
  isTruncated: boolean,
): boolean {
  if (permissions === undefined) return true;
  if (!mayListKeys(permissions) || !permissions.mayUseKeyspace(keyspace)) return false;
  // The end of a truncated key is unknown, so the user must be allowed to read every key with that beginning.
  return isTruncated
    ? permissions.mayUseRange(key, prefixEnd(key), "read")
    : permissions.mayUseKey(key, "read");
}

/**
 * Busiest first. This runs on the event loop for thousands of keys, so it leaves all other work to the few
 * that are listed.
 */
function talliesOf(samples: readonly Sample[]): readonly KeyTally[] {
  const tallies = new Map<string, KeyTally>();
  for (const sample of samples) {
    for (const key of sample.keys) {
      const id = `${sample.keyspace ?? ""} ${key.hash ?? ""} ${key.name}`;
      const requests = sample.weight * sample.stride;
      const tally = tallies.get(id);
      if (tally === undefined) tallies.set(id, { key, samples: [sample], requests });
      // A request counts once for a key that it names twice, as a transaction does that compares a key and
      // then writes it.
      else if (tally.samples.at(-1) !== sample) {
        tally.samples.push(sample);
        tally.requests += requests;
      }
    }
  }
  return [...tallies.values()].sort((a, b) => b.requests - a.requests);
}

function figuresOf({ samples, requests }: KeyTally): Pick<BusyKey, "requests" | "variance" | "commands"> {
  const commands: Record<string, number> = {};
  let variance = 0;
  for (const { command, weight, stride } of samples) {
    commands[command] = (commands[command] ?? 0) + weight * stride;
    variance += varianceOf(weight * stride);
  }
  return { requests, variance, commands };
}

/**
 * What an observation with the probability 1 / `weight` adds to the variance of an estimate (Horvitz and
 * Thompson).
 */
function varianceOf(weight: number): number {
  return weight * (weight - 1);
}
