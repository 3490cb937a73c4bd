/**
 * Messages to other replicas whose answers are awaited, for work that is not on the way of a client's
 * request.
 */
import type { NodeId } from "../../protocol/ids.ts";
import type { Timeouts } from "../time/pauses.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { ReplicaMessage } from "./replica-messages.ts";

/** A message without its id. */
type Question = ReplicaMessage extends infer Message
  ? Message extends unknown
    ? Omit<Message, "id">
    : never
  : never;
type Answer<Kind extends ReplicaMessage["kind"]> = Extract<ReplicaMessage, { readonly kind: Kind }>;

/** The other replica is gone, too slow, or refuses. */
export class NoAnswer extends Error {}

export function ignoreNoAnswer(error: unknown): undefined {
  if (!(error instanceof NoAnswer)) throw error;
  return undefined;
}

export class Questions {
  readonly #context: LeaderlessContext;
  readonly #timeouts: Timeouts;
  readonly #timeoutMs: number;
  readonly #takeId: () => number;
  readonly #waiting = new Map<
    number,
    { readonly node: NodeId; readonly resolve: (answer?: ReplicaMessage) => void }
  >();

  constructor(context: LeaderlessContext, timeouts: Timeouts, timeoutMs: number, takeId: () => number) {
    this.#timeouts = timeouts;
    this.#context = context;
    this.#timeoutMs = timeoutMs;
    this.#takeId = takeId;
  }

  /** Rejects with `NoAnswer`. An answer with `isIncomplete` counts only if there is `onIncomplete`. */
  async ask<Kind extends ReplicaMessage["kind"]>(
    node: NodeId,
    question: Question,
    kind: Kind,
    onIncomplete?: () => void,
  ): Promise<Answer<Kind>> {
    const { clock, isReachable, send } = this.#context;
    if (!isReachable(node)) throw new NoAnswer(`${node} can't be reached`);
    const id = this.#takeId();
    const answer = await new Promise<ReplicaMessage | undefined>((resolve) => {
      const startedMs = clock.nowMs();
      const expire = (): void => {
        const leftMs = startedMs - this.#timeouts.startedBefore(this.#timeoutMs, [node]);
        if (leftMs > 0) timer = clock.timer(Math.min(Math.ceil(leftMs), this.#timeoutMs), expire);
        else {
          this.#waiting.delete(id);
          resolve(undefined);
        }
      };
      let timer = clock.timer(this.#timeoutMs, expire);
      this.#waiting.set(id, {
        node,
        resolve: (found) => {
          timer.cancel();
          resolve(found);
        },
      });
      send(node, { ...question, id } as ReplicaMessage);
    });
    if (answer?.kind !== kind) throw new NoAnswer(`${node} has not responded to ${question.kind}`);
    if (answer.isIncomplete) {
      if (onIncomplete === undefined) throw new NoAnswer(`${node} may lack records`);
      onIncomplete();
    }
    return answer as Answer<Kind>;
  }

  /** Whether the message answers a question. */
  answered(message: ReplicaMessage): boolean {
    const waiting = this.#waiting.get(message.id);
    if (waiting === undefined) return false;
    this.#waiting.delete(message.id);
    waiting.resolve(message);
    return true;
  }

  disconnected(node: NodeId): void {
    for (const [id, waiting] of this.#waiting) {
      if (waiting.node !== node) continue;
      this.#waiting.delete(id);
      waiting.resolve();
    }
  }
}
