export interface KeyEntry {
  readonly value: Uint8Array;
  /** The deadline in log time, or 0 for none. */
  readonly expiresAt: number;
  /**
   * The revision of the key's last write. A string that was stored without a revision has the revision 1,
   * or 0 until its group has applied a record of effects.
   */
  readonly revision: number;
  /** Whether the value is the metadata of a collection instead of a string. */
  readonly isCollection: boolean;
  /**
   * Set for a string or a document whose bytes are not at hand. Such a key has neither pages nor fields.
   *
   * A replica then reads the chunks of the value when `value` or `part` is used, which may throw like any
   * lookup. On the coordinator, reading `value` ends the trial run, which is repeated after the value is
   * fetched.
   */
  readonly lacksValue?: boolean;
  /** Use these two through `lengthOf` and `partOf` (`value-parts.ts`). */
  readonly length?: number;
  part?(start: number, end: number): Uint8Array;
}
