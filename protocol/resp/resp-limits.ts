import {
  CLIENT_FRAME_BYTES_MAX,
  RESP_ARGUMENTS_MAX,
  RESP_INLINE_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../limits.ts";

export interface RespLimits {
  readonly argumentsMax: number;
  /** The maximum length of an argument. */
  readonly bulkBytesMax: number;
  /** The maximum length of an inline command, and of a header line such as `*2` or `$3`. */
  readonly inlineBytesMax: number;
  /** The maximum length of a command, including its RESP framing. */
  readonly commandBytesMax: number;
}

export const RESP_LIMITS: RespLimits = {
  argumentsMax: RESP_ARGUMENTS_MAX,
  bulkBytesMax: VALUE_BYTES_MAX,
  inlineBytesMax: RESP_INLINE_BYTES_MAX,
  commandBytesMax: CLIENT_FRAME_BYTES_MAX,
};
