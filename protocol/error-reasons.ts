/**
 * A _reason_ tells apart the errors that share a code but need different handling. It travels as a number in
 * the extension field of a frame, to the clients and peers that accept such a field.
 *
 * Versions before 0.9.0 send no reason, and recognize these errors by their text. So the texts below are part
 * of the protocol, and must never change. Only `reasonInText` compares them.
 */

interface ReasonRow {
  /** A number is never given a second meaning. */
  readonly number: number;
  /** A name in `ERRORS`. */
  readonly error: string;
  readonly text: string;
  /** Which part of the message the text is. */
  readonly place: "whole" | "start" | "anywhere";
}

export const REASONS = {
  leaderBusy: {
    number: 1,
    error: "BLOCKED",
    text: "the leader is busy with other requests; nothing was done, try again",
    place: "whole",
  },
  stillEvicting: {
    number: 2,
    error: "BLOCKED",
    text: "eviction is still making room in the keyspace; nothing was done, try again",
    place: "whole",
  },
  responseDropped: {
    number: 3,
    error: "UNAVAILABLE",
    text: "too many large values wait to be sent between two nodes; try again",
    place: "whole",
  },
  damagedRecord: {
    number: 4,
    error: "INTERNAL",
    text: "the request needs a record that is damaged on the node's disk; nothing was changed. Run: flotilla doctor",
    place: "whole",
  },
  /** What a client gets for BLOCKED: only this request cannot proceed, and the leader is available. */
  blocked: { number: 5, error: "UNAVAILABLE", text: "blocked: ", place: "start" },
  /** This refusal and the next one end a handshake, so they never travel as numbers. */
  needsTls: {
    number: 6,
    error: "UNAUTHENTICATED",
    text: "this node takes only encrypted connections: use TLS",
    place: "anywhere",
  },
  outdatedCopy: { number: 7, error: "WRONG_CLUSTER", text: "outdated copy", place: "anywhere" },
  overflow: { number: 8, error: "NOT_AN_INTEGER", text: "overflow", place: "anywhere" },
} as const satisfies Record<string, ReasonRow>;

export type ErrorReason = keyof typeof REASONS;

const NAMES = Object.keys(REASONS) as ErrorReason[];

/** Returns `undefined` for an unknown number, which comes from a newer node. */
export function reasonOfNumber(number: number | undefined): ErrorReason | undefined {
  return NAMES.find((name) => REASONS[name].number === number);
}

/**
 * Derives the reason of an error that has arrived without one: from an earlier version, from a stored
 * response, in a handshake, or in a Redis reply.
 */
export function reasonInText(error: string | undefined, message: string): ErrorReason | undefined {
  return NAMES.find((name) => {
    const row = REASONS[name];
    if (row.error !== error) return false;
    if (row.place === "whole") return message === row.text;
    return row.place === "start" ? message.startsWith(row.text) : message.includes(row.text);
  });
}
