/**
 * Checks the history of a queue whose elements are unique: none is lost, none is delivered twice, and they
 * keep their order.
 */
import type { Outcome } from "../clients/redis-loops.ts";

export interface QueueOperation {
  /**
   * `take` removes at most one element. `keep` does so too, and leaves it in a second list or among a
   * stream's pending entries.
   */
  readonly kind: "push" | "take" | "keep";
  /** In the order of the command or reply. Empty for a pop without an acknowledged result. */
  readonly elements: readonly string[];
  readonly outcome: Outcome;
  readonly invokedAtMs: number;
  readonly returnedAtMs: number;
}

/** What the queue holds after the history. */
export interface QueueContent {
  readonly queued: readonly string[];
  readonly kept: readonly string[];
}

interface Element {
  readonly name: string;
  readonly push: QueueOperation;
  /** The acknowledged pop that returned it. */
  pop?: QueueOperation;
}

/** `history` is in the order of invocation. Returns the first violation. */
export function problemOfQueue(
  history: readonly QueueOperation[],
  content: QueueContent,
): string | undefined {
  const elements = new Map<string, Element>();
  for (const push of history) {
    if (push.kind !== "push" || push.outcome === "aborted") continue;
    for (const name of push.elements) elements.set(name, { name, push });
  }
  const pops = history.filter(({ kind }) => kind !== "push");
  const taken = pops.flatMap((pop) => (pop.kind === "take" ? pop.elements : []));
  const seen = new Set<string>();
  for (const name of [...taken, ...content.kept, ...content.queued]) {
    if (!elements.has(name)) return `element ${name} exists, but no push can have added it`;
    if (seen.has(name)) return `element ${name} is duplicated`;
    seen.add(name);
  }
  for (const pop of pops) {
    for (const name of pop.elements) {
      const element = elements.get(name);
      if (element === undefined || (pop.kind === "keep" && !content.kept.includes(name)))
        return `element ${name} was delivered, but not kept`;
      if (element.pop !== undefined) return `element ${name} was delivered twice`;
      element.pop = pop;
    }
  }
  const all = [...elements.values()];
  const undelivered = all.filter(({ pop }) => pop === undefined);
  const missing = undelivered.filter(({ name, push }) => !seen.has(name) && push.outcome === "committed");
  const moved = undelivered.filter(({ name }) => content.kept.includes(name));
  const unknown = (kind: QueueOperation["kind"]) =>
    pops.filter((pop) => pop.kind === kind && pop.outcome === "unknown");
  return (
    problemOfOrder(all, content.queued) ??
    problemOfLosses(missing, unknown("take"), all) ??
    problemOfLosses(moved, unknown("keep"), all)
  );
}

function problemOfOrder(all: readonly Element[], queued: readonly string[]): string | undefined {
  for (const [position, first] of all.entries()) {
    for (const second of all.slice(position + 1)) {
      if (!precedes(first, second)) continue;
      const [rank, laterRank] = [queued.indexOf(first.name), queued.indexOf(second.name)];
      const isOvertaken =
        second.pop === undefined
          ? laterRank >= 0 && laterRank < rank
          : rank >= 0 || second.pop.returnedAtMs < (first.pop?.invokedAtMs ?? 0);
      if (isOvertaken) return `element ${second.name} has overtaken element ${first.name}`;
    }
  }
  return undefined;
}

/**
 * Each element that left the queue undelivered needs its own pop of unknown outcome, sent before any later
 * element was delivered.
 */
function problemOfLosses(
  losses: readonly Element[],
  unknownPops: readonly QueueOperation[],
  all: readonly Element[],
): string | undefined {
  const deadlines = losses.map((lost) => {
    const later = all.slice(all.indexOf(lost) + 1).filter((other) => precedes(lost, other));
    const atMs = Math.min(Number.MAX_VALUE, ...later.flatMap(({ pop }) => pop?.returnedAtMs ?? []));
    return { name: lost.name, atMs };
  });
  const lost = deadlines
    .toSorted((a, b) => a.atMs - b.atMs)
    .find(({ atMs }, rank) => rank >= unknownPops.length || unknownPops[rank]!.invokedAtMs > atMs);
  return lost && `element ${lost.name} is lost: it has left the queue, and no consumer can have received it`;
}

/** Whether `first`, which was sent before `second`, must also be before it in the queue. */
function precedes({ push: first }: Element, { push: second }: Element): boolean {
  return first === second || (first.outcome === "committed" && first.returnedAtMs < second.invokedAtMs);
}
