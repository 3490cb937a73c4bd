/**
 * Converts a pipeline of one step into the single-step request of version 0.2.0, for older nodes that would
 * refuse the pipeline. The result is converted back, so the Redis server deals only with pipelines.
 */
import { ByteWriter } from "../../protocol/cbor.ts";
import { type CallResult, encodeResult } from "../../protocol/client/call-codec.ts";
import type { LocalCall, LocalPipeline } from "../../protocol/client/local-pipeline.ts";
import type { ReplySink, RequestHandler, Routing } from "../../protocol/client/request-handler.ts";
import { decodeStepResult, encodeStep } from "../../protocol/client/single-step-codec.ts";
import type { Features } from "../../protocol/features.ts";
import type { ClientResponse } from "../../protocol/messages.ts";

export function needsSingleStep({ kind, pipeline }: LocalCall, features: Features): boolean {
  if (pipeline?.steps.length !== 1) return false;
  // Earlier versions accept the largest MULTI block only without a pipeline's header.
  if (!features.isActive("largeValues") && pipeline.bytes > features.limits.stepBytesMax) return true;
  return !features.isActive(kind === "query" && pipeline.cursor === undefined ? "boundedQueries" : "effects");
}

export function sendSingleStep(
  handler: RequestHandler,
  request: LocalCall,
  sink: ReplySink,
  requestId: number,
  routing: Routing,
): void {
  const { steps, scripts } = request.pipeline as LocalPipeline;
  if (scripts.some(({ text }) => text === undefined)) {
    // A single-step request must carry the text of each script, but this pipeline has only a script's hash.
    // An empty list of replies tells the caller to repeat the request with the texts.
    sink.reply(requestId, responseOf({ replies: [], messages: [] }));
    return;
  }
  const converted: LocalCall = { ...request, ...encodeStep(steps[0]!, scripts), pipeline: undefined };
  const converter: ReplySink = {
    reply: (id, response) => {
      const result = response.kind === "value" ? response.value : undefined;
      sink.reply(id, result === undefined ? response : responseOf(decodeStepResult(result)));
    },
    ordersWrites: sink.ordersWrites === true,
    withdraws: (id, isDelayed) => sink.withdraws?.(id, isDelayed) === true,
  };
  handler.execute(converted, converter, requestId, routing);
}

function responseOf(result: CallResult): ClientResponse {
  const writer = new ByteWriter();
  encodeResult(writer, result);
  return { kind: "value", value: writer.view(), ageMs: 0 };
}
