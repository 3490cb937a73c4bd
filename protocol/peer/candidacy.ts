/**
 * What a node tells its peers about its fitness to lead, in the body of a ping. `src/replica/successor.ts`
 * says what follows from it.
 */
import { decodeObject, encodeObject } from "../cbor-object.ts";
import type { NodeId } from "../ids.ts";
import { boolean, list, node, optional, record, text } from "../schema.ts";

export interface Candidacy {
  /** Why the node declines to lead, or `undefined` if it is willing. */
  readonly reason: DeclineReason | undefined;
  /** The peers that the node is connected to, and that can write to their logs. */
  readonly reaches: readonly NodeId[];
  /** The cluster has search indexes, and the node has not yet caught up and built them since its start. */
  readonly lacksIndexes?: boolean;
}

/** From the best successor to the worst. */
export const DECLINE_REASONS = [
  // A reluctant node could lead.
  "pausing",
  "buildingIndexes",
  // An unable node would delay or refuse writes.
  "slowDisk",
  /** A long step blocks the event loop. */
  "blocked",
  /** A sync of the log does not end. */
  "stalledDisk",
  "fullDisk",
  "damaged",
  "stopping",
  /** A reason that only a newer version knows. */
  "unknown",
] as const;

export type DeclineReason = (typeof DECLINE_REASONS)[number];

const schema = record({
  reason: optional(text),
  reaches: list(node),
  lacksIndexes: optional(boolean),
});

export function encodeCandidacy({ reason, reaches, lacksIndexes }: Candidacy): Uint8Array {
  return encodeObject({
    ...(reason && { reason }),
    reaches,
    ...(lacksIndexes && { lacksIndexes }),
  });
}

/** Throws `ProtocolError` (BAD_REQUEST). */
export function decodeCandidacy(body: Uint8Array): Candidacy {
  const { reason, reaches, lacksIndexes } = schema(decodeObject(body), "candidacy");
  const known =
    reason === undefined ? reason : (DECLINE_REASONS.find((each) => each === reason) ?? "unknown");
  return { reason: known, reaches, ...(lacksIndexes && { lacksIndexes }) };
}
