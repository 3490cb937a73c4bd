/** Under overload, an error is a result of the measurement, so the clients count it and continue. */
import type { LoadSocket } from "../load/load-socket.ts";
import type { Pipeline } from "../load/redis-load.ts";
import { ReplyCounter } from "../load/reply-counter.ts";

/** How often each error occurred, by its text. */
export type Errors = Record<string, number>;

/** Texts that differ only in their numbers count as the same error. */
export function countError(errors: Errors, text: string, count = 1): void {
  const key = text.replaceAll(/\d+/g, "#");
  errors[key] = (errors[key] ?? 0) + count;
}

/**
 * Returns the number of failed commands, and counts them under the text of the first one. Rejects if the
 * connection closes.
 */
export async function sendCounting(socket: LoadSocket, pipeline: Pipeline, errors: Errors): Promise<number> {
  const replies = new ReplyCounter(pipeline.replies);
  await socket.ask(pipeline.bytes, replies.read);
  if (replies.problem === undefined) return 0;
  // A missing value is a problem, but no error reply.
  const failed = Math.max(1, replies.errors);
  countError(errors, replies.problem, failed);
  return failed;
}
