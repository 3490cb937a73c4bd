import { isWrite } from "../../../protocol/client/request-kinds.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { HeldRequest, Interceptor } from "./interceptor.ts";

/**
 * Delays requests, and passes one to the node in each turn: writes in arrival order, and reads at any time.
 */
export function answerInAnyOrder(handler: Interceptor, random: Random): void {
  const held: HeldRequest[] = [];
  const answerOne = (): void => {
    const firstWrite = held.findIndex(({ request }) => isWrite(request));
    const ready = held.filter(({ request }, at) => !isWrite(request) || at === firstWrite);
    const next = ready[random.below(ready.length)]!;
    held.splice(held.indexOf(next), 1);
    // An answer may bring the next request.
    if (held.length > 0) setImmediate(answerOne);
    handler.release(next);
  };
  handler.execute = (request, sink, requestId, routing) => {
    // A node answers this one itself, at once.
    if (request.kind === "topology") {
      handler.release({ request, sink, requestId, routing });
      return;
    }
    held.push({ request, sink, requestId, routing });
    if (held.length === 1) setImmediate(answerOne);
  };
}
