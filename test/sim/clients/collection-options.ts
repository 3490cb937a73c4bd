import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { NetworkClientOptions } from "./library-client.ts";

/**
 * What the clients of collections share. Their keys begin with `a-`, which sorts before the ranges that other
 * clients scan.
 */
export interface CollectionClientOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly networkOf: (host: string) => NetworkClientOptions;
  readonly operationsMax: number;
  /** About the most bytes that the client's collections hold. */
  readonly bytesMax: number;
  /** Whether the keys of a client belong to any shards. Otherwise they share a hash tag. */
  readonly spansShards: boolean;
  /** A keyspace of all shards that a client may flush. Without it, the client uses a colocated database. */
  readonly ownKeyspace: string | undefined;
  readonly observe: (operation: string) => void;
}

/** The common prefix of a client's keys. */
export function drawPrefix({
  random,
  spansShards,
}: Pick<CollectionClientOptions, "random" | "spansShards">): string {
  const number = random.below(100);
  return spansShards ? `a-${number}` : `a-{${number}}`;
}

/** Lengths that a page holds as key and value, only as value, and not at all. */
const PADDING_BYTES = [0, 20, 240, 240, 240, 300, 520];

/** The prefix of an element. Long common prefixes give long keys to inner pages, which then fill quickly. */
export function drawPadding(random: Random): string {
  return ".".repeat(PADDING_BYTES[random.below(PADDING_BYTES.length)]!);
}
