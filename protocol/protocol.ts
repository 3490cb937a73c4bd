/**
 * `flotilla/protocol`: everything that a client of the binary protocol needs, without I/O. `README.md`
 * explains the protocol.
 */
export { ByteWriter, CborReader } from "./cbor.ts";
export { decodeRequest, encodeRequest } from "./client/request-codec.ts";
export { REQUEST_TYPES } from "./client/request-kinds.ts";
export { decodeResponse, encodeResponse, RESPONSE_TYPES } from "./client/response-codec.ts";
export type { SplitPreview } from "./client/split-preview.ts";
export { decodeTransactionResult } from "./client/transaction-codec.ts";
export {
  type KeyComparison,
  type KeyOperation,
  type OperationResult,
  type TransactionRequest,
  type TransactionResult,
  transactionRequest,
} from "./client/transaction-messages.ts";
export { ERRORS, type ErrorName, errorName, ProtocolError } from "./errors.ts";
export { beginFrame, endFrame, FLAG_FORWARDED, type Frame, FrameReader } from "./frame.ts";
export { isNodeId, type NodeId, nodeId, type ShardId, shardId } from "./ids.ts";
export * from "./limits.ts";
export * from "./messages.ts";
export {
  chooseVersion,
  encodePreamble,
  encodePreambleReply,
  PROTOCOL_VERSION,
  PROTOCOL_VERSION_MAX,
  type Preamble,
  type PreambleReply,
  type PreambleRole,
  parsePreamble,
  parsePreambleReply,
} from "./preamble.ts";
export { shardOfSlot, slotOf } from "./slots.ts";
