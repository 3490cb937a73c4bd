/**
 * Judges the requests of job queues by what the nodes wrote to their sockets. It checks that a connected
 * client learns the outcome of its command, and decides which replies may be delivered again.
 * `queue-history.ts` then checks each queue.
 */
import { elementsOf } from "../clients/queue-forms.ts";
import { outcomeOf } from "../clients/redis-loops.ts";
import { ErrorReply } from "../clients/redis-replies.ts";
import type { SocketLog, WrittenReply } from "../clients/socket-log.ts";
import type { QueueOperation } from "./queue-history.ts";

export interface JobRequest {
  /** The connection and the command, for messages. */
  readonly name: string;
  readonly keys: readonly string[];
  /** Empty for a pop. */
  readonly pushed: readonly string[];
  /** `count`: the most elements that the pop takes. */
  readonly pop: { readonly count: number; readonly timeoutMs: number } | undefined;
  readonly sentAtMs: number;
  readonly written: WrittenReply | undefined;
  /** The first close of the connection, during this request or later. */
  readonly close: SocketLog["close"];
  /** Requests to one process share this object. */
  readonly node: NodeLife;
}

export interface NodeLife {
  /** When the process died, began to stop, or was removed from the cluster. Infinite if it still serves. */
  endedAtMs: number;
  /** When the process resumed after each of its pauses. */
  readonly resumedAtMs: number[];
}

export interface JobRules {
  /** Whether the nodes have `--redis-outage wait`, so that pushes wait too. */
  readonly waits: boolean;
  /** Whether wall clocks were set, so that sessions and receipts may expire at any time. */
  readonly hasClockJumps: boolean;
  /** A leader with a full disk refuses a resent pop before it consults the session. */
  readonly hasFullDisks: boolean;
  /** The only member of a group uses no session, so it cannot resend a write after the group has moved. */
  readonly movesSoleMembers: boolean;
  readonly faultsEndedAtMs: number;
}

/** A node's clock may be this much faster than the simulator's. */
const CLOCK_RATE_MAX = 1.1;
/** A client waits this long for a leader. */
const PATIENCE_MS = 15_000;
/** A node that can write to a group has repeated a failed confirmation within this time. */
const CONFIRM_MS = 1000;
/** Faults that last this long after a reply, and the recovery from them, may outlast its receipt. */
const RECEIPT_MS = 15_000;
/** A node that resumes from a pause waits about this long for a client's close before it confirms. */
const CATCH_UP_MS = 100;

/** Returns a violation by the way in which a request has ended. */
export function problemOfRequest(request: JobRequest, rules: JobRules): string | undefined {
  const { name, pop, sentAtMs, written, close, node } = request;
  if (written?.isLate) return undefined;
  const error = written?.reply instanceof ErrorReply ? written.reply.message : undefined;
  if (rules.waits && /^(CLUSTERDOWN|TRYAGAIN)/.test(error ?? ""))
    return `${name} got an error that --redis-outage wait replaces: ${error}`;
  const isDropped = written === undefined && close?.by === "node";
  const endedAtMs = isDropped ? close.atMs : written?.atMs;
  if ((pop === undefined && !rules.waits) || endedAtMs === undefined) return undefined;
  const waitedMs = endedAtMs - sentAtMs;
  const after = `after ${Math.round(waitedMs)} ms`;
  if (error === undefined && !isDropped) {
    const isEarly = written!.reply === undefined && waitedMs * CLOCK_RATE_MAX < (pop?.timeoutMs ?? 0);
    return isEarly && endedAtMs < node.endedAtMs ? `${name} returned nil ${after}` : undefined;
  }
  // A full disk is no outage: the leader refuses the pop.
  if (endedAtMs >= node.endedAtMs || error?.startsWith("MISCONF")) return undefined;
  // A node that has been cut off for long fails new commands at once, and closes its idle connections.
  if (rules.waits && Math.min(endedAtMs, rules.faultsEndedAtMs) * CLOCK_RATE_MAX >= PATIENCE_MS)
    return undefined;
  if (isDropped) return `${name} lost its connection ${after}`;
  const mayStayUnknown = rules.hasClockJumps || rules.hasFullDisks || rules.movesSoleMembers;
  if (waitedMs * CLOCK_RATE_MAX >= PATIENCE_MS || (mayStayUnknown && error!.startsWith("TIMEOUT")))
    return undefined;
  return `${name} gave up ${after}: ${error}`;
}

/**
 * The history of one queue. A pop of unknown outcome appears once for each element that it may have taken.
 */
export function historyOf(key: string, requests: readonly JobRequest[], rules: JobRules): QueueOperation[] {
  const own = requests.filter(({ keys }) => keys.includes(key));
  return own.flatMap((request): QueueOperation[] => {
    const { pushed, pop, sentAtMs, written } = request;
    const outcome = written === undefined ? "unknown" : outcomeOf(written.reply);
    const times = { invokedAtMs: sentAtMs, returnedAtMs: written?.atMs ?? Number.POSITIVE_INFINITY };
    if (pop === undefined) return [{ kind: "push", elements: pushed, outcome, ...times }];
    if (outcome === "unknown")
      return Array(pop.count).fill({ kind: "take", elements: [], outcome, ...times });
    const elements = elementsOf(written!.reply);
    if (elements.length === 0) return [{ kind: "take", elements, outcome, ...times }];
    if (keyOf(request) !== key) return [];
    const receipt = written!.isLate ? "returned" : mayBeUnconfirmed(request, own, rules) ? "open" : undefined;
    return [{ kind: "take", elements, outcome, ...times, ...(receipt && { receipt }) }];
  });
}

/** The key that a request has changed, if its reply says so. */
function keyOf({ pop, keys, written }: JobRequest): string | undefined {
  if (written === undefined || written.reply instanceof ErrorReply) return undefined;
  return pop === undefined ? keys[0] : (written.reply as readonly string[] | undefined)?.[0];
}

/** Whether the node may have failed to confirm a reply that it has written. */
function mayBeUnconfirmed(pop: JobRequest, requests: readonly JobRequest[], rules: JobRules): boolean {
  const { close, node } = pop;
  const { atMs } = pop.written!;
  if (rules.hasClockJumps) return true;
  // After a pause, the node cannot know whether a client that has closed its connection got the reply.
  const followsPause = (timeMs: number) =>
    node.resumedAtMs.some((ms) => ms <= timeMs && timeMs < ms + CATCH_UP_MS);
  if (close?.by === "client" && followsPause(atMs) && followsPause(close.atMs)) return true;
  const expiresAtMs =
    atMs + RECEIPT_MS < rules.faultsEndedAtMs ? atMs + RECEIPT_MS : Number.POSITIVE_INFINITY;
  const deadlineMs = Math.min(node.endedAtMs, expiresAtMs);
  if (deadlineMs === Number.POSITIVE_INFINITY) return false;
  const writeAfter = (timeMs: number): number =>
    requests.find((other) => other.node === node && other.sentAtMs > timeMs && keyOf(other) === keyOf(pop))
      ?.written?.atMs ?? Number.POSITIVE_INFINITY;
  // The first later write shows that the node has reached the group. The confirmation precedes the second.
  return writeAfter(writeAfter(atMs) + CONFIRM_MS) >= deadlineMs;
}
