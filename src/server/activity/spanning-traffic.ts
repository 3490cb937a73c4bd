/** Estimates from the samples which commands would span groups after a split. */
import type { SpanningTraffic } from "../../../protocol/client/split-preview.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { keyPrefixes } from "./key-prefixes.ts";
import type { Sample, SlotSpan } from "./request-sampler.ts";

export interface GroupLayout {
  /** Groups are ranges of slots, so keys span groups if their lowest and highest slots do. */
  groupOfSlot(slot: number): number;
  /** Whether the keyspace is neither colocated nor leaderless. */
  isDivided(keyspace: KeyspaceId | undefined): boolean;
  nameOf(keyspace: KeyspaceId): string;
}

export function spanningTraffic(samples: readonly Sample[], layout: GroupLayout): SpanningTraffic {
  const spans = (slots: SlotSpan | undefined): boolean =>
    slots !== undefined && layout.groupOfSlot(slots.low) !== layout.groupOfSlot(slots.high);
  const kindOf = ({ keyspace, command, slots, blockSlots, pipelineSlots }: Sample): string | undefined => {
    if (!layout.isDivided(keyspace)) return undefined;
    if (spans(blockSlots)) return "MULTI";
    return spans(slots) ? command : spans(pipelineSlots) ? "pipeline" : undefined;
  };
  const counted = samples.filter(({ keys, weight }) => keys.length > 0 && weight > 0);
  const spanning = counted.filter((sample) => kindOf(sample) !== undefined);
  const total = weightOf(spanning);
  return sumOfTraffic([
    {
      commands: weightOf(counted),
      spanning: total,
      kinds: spanning.map((sample) => ({ name: kindOf(sample)!, commands: sample.weight })),
      prefixes: keyPrefixes(spanning, layout.nameOf).map(({ keyspace, prefix, share }) => {
        return { keyspace, prefix, commands: Math.round(share * total) };
      }),
    },
  ]);
}

export function sumOfTraffic(parts: readonly SpanningTraffic[]): SpanningTraffic {
  return {
    commands: parts.reduce((sum, { commands }) => sum + commands, 0),
    spanning: parts.reduce((sum, { spanning }) => sum + spanning, 0),
    kinds: merged(
      parts.flatMap(({ kinds }) => kinds),
      ({ name }) => name,
    ),
    prefixes: merged(
      parts.flatMap(({ prefixes }) => prefixes),
      ({ keyspace, prefix }) => `${keyspace} ${prefix}`,
    ),
  };
}

function merged<Row extends { readonly commands: number }>(
  rows: readonly Row[],
  nameOf: (row: Row) => string,
): Row[] {
  return Array.from(Map.groupBy(rows, nameOf).values(), (same) => ({
    ...same[0]!,
    commands: same.reduce((sum, { commands }) => sum + commands, 0),
  })).sort((a, b) => b.commands - a.commands);
}

function weightOf(samples: readonly Sample[]): number {
  return samples.reduce((sum, { weight }) => sum + weight, 0);
}
