/** What a cluster is created with, and the labels of its nodes. */
import { REPLICAS_MAX, SHARDS_MAX } from "../../protocol/limits.ts";

/** Fixed when the cluster is bootstrapped. */
export interface ClusterSettings {
  readonly shards: number;
  /**
   * `auto`: Raft groups split as the cluster grows. A number: the groups at the bootstrap, which split only
   * on request. Missing: one group for each shard.
   */
  readonly groups?: number | "auto";
  /** The number of voters of each shard, if there are enough nodes. */
  readonly replicas: number;
  /** The number of places that each node has on the hash ring. */
  readonly virtualNodes: number;
}

export const VIRTUAL_NODES_MAX = 10_000;
const LABELS_MAX = 16;
const WEIGHT_MIN = 0.1;
const WEIGHT_MAX = 100;
const LABEL_NAME = /^[a-z][a-z0-9_-]{0,31}$/;
const LABEL_VALUE = /^[\x21-\x7e]{1,128}$/;

export function isShardCount(count: number): boolean {
  return Number.isInteger(count) && count >= 1 && count <= SHARDS_MAX && (count & (count - 1)) === 0;
}

/** Why a cluster can't have these settings, or `undefined`. */
export function faultOfSettings({
  shards,
  groups,
  replicas,
  virtualNodes,
}: ClusterSettings): string | undefined {
  const isWithin = (value: number, max: number) => Number.isInteger(value) && value >= 1 && value <= max;
  if (!isShardCount(shards)) {
    return `the number of shards must be a power of two from 1 to ${SHARDS_MAX}, found ${shards}`;
  }
  if (typeof groups === "number" && !isWithin(groups, shards)) {
    return `the number of groups must be from 1 to the number of shards (${shards}), found ${groups}`;
  }
  if (!isWithin(replicas, REPLICAS_MAX)) {
    return `the number of replicas must be from 1 to ${REPLICAS_MAX}, found ${replicas}`;
  }
  if (!isWithin(virtualNodes, VIRTUAL_NODES_MAX)) {
    return `the number of virtual nodes must be from 1 to ${VIRTUAL_NODES_MAX}, found ${virtualNodes}`;
  }
  return undefined;
}

/** Why a node can't have these labels, or `undefined`. */
export function faultOfLabels(labels: Readonly<Record<string, string>>): string | undefined {
  const names = Object.keys(labels);
  if (names.length > LABELS_MAX) return `a node can have ${LABELS_MAX} labels, found ${names.length}`;
  for (const name of names) {
    if (!LABEL_NAME.test(name)) {
      return `the name of a label must start with a letter and have 1 to 32 of a-z, 0-9, _ and -, found "${name}"`;
    }
    if (!LABEL_VALUE.test(labels[name]!)) {
      return `the value of the label ${name} must have 1 to 128 printable ASCII characters and no spaces, found "${labels[name]}"`;
    }
  }
  if (weightOf(labels) === undefined) {
    return `the label weight must be a number from ${WEIGHT_MIN} to ${WEIGHT_MAX}, found "${labels.weight}"`;
  }
  return undefined;
}

/**
 * The node's capacity relative to the others: its label `weight`, by default 1. `undefined` if the label is
 * invalid.
 */
export function weightOf({ weight = "1" }: Readonly<Record<string, string>>): number | undefined {
  const number = /^\d{1,3}(\.\d{1,3})?$/.test(weight) ? Number(weight) : Number.NaN;
  return number >= WEIGHT_MIN && number <= WEIGHT_MAX ? number : undefined;
}
