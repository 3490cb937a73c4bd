/** Builds calls and queries whose pipeline is not encoded yet, and reads their replies. */
import { decodeResult, type Step, sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import type { LocalCall, LocalPipeline } from "../../../../protocol/client/local-pipeline.ts";
import { type ClientResponse, type Consistency, NO_SESSION } from "../../../../protocol/messages.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { errorText, isErrorReply } from "../../../redis/errors.ts";

/** An upper bound on the bytes that encoding adds to a pipeline, and to each script in it. */
export const HEADER_BYTES = 256;
const commands = new Uint8Array(0);

/** Builds a request with a single step: a query if `consistency` is given, and otherwise a call. */
export function requestOf(key: Uint8Array, step: Step, consistency?: Consistency): LocalCall {
  const pipeline = {
    database: undefined,
    scripts: [],
    steps: [step],
    bytes: HEADER_BYTES + sizeOfStep(step),
  };
  return localCall(key, pipeline, 2, consistency);
}

export function localCall(
  key: Uint8Array,
  pipeline: LocalPipeline,
  protocolVersion: 2 | 3,
  consistency: Consistency | undefined,
): LocalCall {
  return consistency === undefined
    ? { kind: "call", stamp: NO_SESSION, key, commands, protocolVersion, pipeline }
    : { kind: "query", consistency, key, commands, protocolVersion, pipeline };
}

/** Returns the RESP2 reply in a response, as borrowed bytes, or the text of an error. */
export function replyIn(response: ClientResponse): Uint8Array | string {
  if (response.kind !== "value" || response.value === undefined) return errorText(response);
  const reply = decodeResult(response.value).replies[0]!;
  return isErrorReply(reply) ? fromUtf8(reply.subarray(1, -2)) : reply;
}
