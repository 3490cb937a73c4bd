/**
 * A _reason_ tells apart the errors that share a code but need different handling. It travels as a number in
 * the extension field of a frame.
 *
 * Stored responses, handshakes and Redis replies have no such field. So a reason that occurs there is also
 * recognized by its text, which is part of the protocol and must never change.
 */

interface ReasonRow {
  /** A number is never given a second meaning. */
  readonly number: number;
  /** A name in `ERRORS`. */
  readonly error: string;
  readonly text: string;
  /**
   * Where `reasonInText` looks for the text in a message. Without it, only the number identifies the reason.
   */
  readonly place?: "start" | "anywhere";
}

export const REASONS = {
  leaderBusy: {
    number: 1,
    error: "BLOCKED",
    text: "the leader is busy with other requests; nothing was done, try again",
  },
  stillEvicting: {
    number: 2,
    error: "BLOCKED",
    text: "eviction is still making room in the keyspace; nothing was done, try again",
  },
  responseDropped: {
    number: 3,
    error: "UNAVAILABLE",
    text: "too many large values wait to be sent between two nodes; try again",
  },
  damagedRecord: {
    number: 4,
    error: "INTERNAL",
    text: "the request needs a record that is damaged on the node's disk; nothing was changed. Run: flotilla doctor",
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

/** Derives the reason of an error from a stored response, a handshake, or a Redis reply. */
export function reasonInText(error: string | undefined, message: string): ErrorReason | undefined {
  return NAMES.find((name) => {
    const row: ReasonRow = REASONS[name];
    if (row.error !== error || row.place === undefined) return false;
    return row.place === "start" ? message.startsWith(row.text) : message.includes(row.text);
  });
}
