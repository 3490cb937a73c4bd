/**
 * The deletion of all keys from `start` up to, but not including, `end`. One entry hides every older entry in
 * its range.
 */
export interface RangeTombstone {
  /** Included. */
  readonly start: Uint8Array;
  /** Not included; above `start`. */
  readonly end: Uint8Array;
  readonly sequence: number;
}
