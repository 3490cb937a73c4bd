/**
 * Divides the units of one database into lanes that have no key in common, and so can be applied at the same
 * time.
 */
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Unit } from "./units.ts";

export interface Placement {
  shardOf(key: Uint8Array): number;
  /** Identifies the Raft group of a shard. An outdated answer only costs time. */
  groupOf(shard: number): number;
}

/**
 * A compaction rule writes a key that its command does not name. So these writes count as having a common
 * key.
 */
const MEETS_RULES = /^(TS\.|RENAME$|COPY$)/;
/** No key has this name. */
const ALL_SERIES = "\u0100";

/** Units that are connected by common keys. */
interface Component {
  parent: Component | undefined;
  lowestShard: number;
  highestShard: number;
}

/**
 * Each lane keeps the order of its units. A shard has one lane. A unit that uses several shards goes into the
 * lane of their group, or else into the only lane that needs the coordinator. It takes with it the units that
 * it shares keys with.
 */
export function lanesOf(units: readonly Unit[], { shardOf, groupOf }: Placement): Unit[][] {
  const hasSeries = units.some(({ writes }) => writes.some(({ name }) => name.startsWith("TS.")));
  const components = units.map(({ writes }): Component => {
    const component = { parent: undefined, lowestShard: Number.POSITIVE_INFINITY, highestShard: -1 };
    for (const { keys } of writes) for (const key of keys) widen(component, shardOf(key));
    return component;
  });
  if (hasSeries || components.some(({ lowestShard, highestShard }) => lowestShard < highestShard))
    connect(units, components, hasSeries);
  const lanes = Map.groupBy(units, (_, at) => {
    const { lowestShard, highestShard } = rootOf(components[at]!);
    if (lowestShard === highestShard) return lowestShard;
    return groupOf(lowestShard) === groupOf(highestShard) ? `group ${groupOf(lowestShard)}` : "coordinator";
  });
  return [...lanes.values()];
}

function connect(units: readonly Unit[], components: readonly Component[], hasSeries: boolean): void {
  const byKey = new Map<string, Component>();
  for (const [at, { writes }] of units.entries()) {
    const names = writes.flatMap(({ keys }) => keys.map(nameOfBytes));
    if (hasSeries && writes.some(({ name }) => MEETS_RULES.test(name))) names.push(ALL_SERIES);
    for (const name of names) {
      const own = rootOf(components[at]!);
      const earlier = rootOf(byKey.get(name) ?? own);
      byKey.set(name, earlier);
      if (earlier === own) continue;
      own.parent = earlier;
      widen(earlier, own.lowestShard);
      widen(earlier, own.highestShard);
    }
  }
}

function widen(component: Component, shard: number): void {
  component.lowestShard = Math.min(component.lowestShard, shard);
  component.highestShard = Math.max(component.highestShard, shard);
}

function rootOf(component: Component): Component {
  let root = component;
  while (root.parent !== undefined) root = root.parent;
  if (root !== component) component.parent = root;
  return root;
}
