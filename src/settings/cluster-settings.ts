/** What a cluster is created with, and the labels of its nodes. */
import { REPLICAS_MAX, SHARDS_MAX } from "../../protocol/limits.ts";

/** Fixed when the cluster is bootstrapped. */
export interface ClusterSettings {
  readonly shards: number;
  /**
   * `auto`: Raft groups split as the cluster grows, while `auto-split` is on. A number: the groups at the
   * bootstrap, which split only on request. Missing: one group for each shard, as versions before 0.10.0
   * could create it.
   */
  readonly groups?: number | "auto";
  /** The number of voters of each shard, if there are enough nodes. */
  readonly replicas: number;
  /** The number of places that each node has on the hash ring. */
  readonly virtualNodes: number;
}

/**
 * Enough for dozens of nodes to lead some; `docs/internals/decisions/membership.md#number-of-shards` has the
 * costs.
 */
export const DEFAULT_SHARDS = 64;
export const DEFAULT_REPLICAS = 3;
export const DEFAULT_VIRTUAL_NODES = 150;
export const VIRTUAL_NODES_MAX = 10_000;
const LABELS_MAX = 16;
const WEIGHT_MIN = 0.1;
const WEIGHT_MAX = 100;
const LABEL_NAME = /^[a-z][a-z0-9_-]{0,31}$/;
const LABEL_VALUE = /^[\x21-\x7e]{1,128}$/;
const LABEL_NAME_RULE = "start with a letter and have 1 to 32 of a-z, 0-9, _ and -";
const LABEL_VALUE_RULE = "have 1 to 128 printable ASCII characters and no spaces";
const WEIGHT_RULE = `be a number from ${WEIGHT_MIN} to ${WEIGHT_MAX}`;
export const PRIORITY_LABEL = "leader-priority";
const PRIORITY_MAX = 100;
export const PRIORITY_RULE = `be an integer from 0 to ${PRIORITY_MAX}`;
/** The rules for labels in words. */
export const LABELS_RANGE = `up to ${LABELS_MAX} labels. A name must ${LABEL_NAME_RULE}. A value must ${LABEL_VALUE_RULE}. The weight must ${WEIGHT_RULE}. The leader priority must ${PRIORITY_RULE}`;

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
      return `the name of a label must ${LABEL_NAME_RULE}, found "${name}"`;
    }
    if (!LABEL_VALUE.test(labels[name]!)) {
      return `the value of the label ${name} must ${LABEL_VALUE_RULE}, found "${labels[name]}"`;
    }
  }
  if (weightOf(labels) === undefined) {
    return `the label weight must ${WEIGHT_RULE}, found "${labels.weight}"`;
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

/**
 * The node's label `leader-priority`, by default 0. `undefined` if the label is invalid. `faultOfLabels` must
 * accept such a label, because it also decides whether a log entry applies, and a stored log may hold such an
 * entry.
 */
export function leaderPriorityIn(labels: Readonly<Record<string, string>>): number | undefined {
  const text = labels[PRIORITY_LABEL] ?? "0";
  return /^\d+$/.test(text) && Number(text) <= PRIORITY_MAX ? Number(text) : undefined;
}
