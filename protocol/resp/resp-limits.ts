export interface RespLimits {
  readonly argumentsMax: number;
  /** The maximum length of an argument. */
  readonly bulkBytesMax: number;
  /** The maximum length of an inline command, and of a header line such as `*2` or `$3`. */
  readonly inlineBytesMax: number;
  /** The maximum length of a command, including its RESP framing. */
  readonly commandBytesMax: number;
  /** See `StepLimits`. */
  readonly remedy?: string;
}
