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
  /**
   * For a pop with redelivery. `open`: its elements may return to the queue although they were delivered.
   * `returned`: they must return, because the node knew that the client had left.
   */
  readonly receipt?: "open" | "returned";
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

/** An element that had left the queue by `atMs`, although no known pop had taken it. */
interface Absence {
  readonly name: string;
  readonly atMs: number;
}

/**
 * `history` is in the order of invocation. Returns the first violation. With `redelivers`, each `take` of
 * unknown outcome explains that one element was overtaken.
 */
export function problemOfQueue(
  history: readonly QueueOperation[],
  content: QueueContent,
  redelivers = false,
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
  const holdingPops = redelivers ? unknown("take") : [];
  return (
    problemOfOrder(all, content.queued, holdingPops) ??
    problemOfLosses(missing, unknown("take"), all) ??
    problemOfLosses(moved, unknown("keep"), all, holdingPops)
  );
}

/**
 * Checks a queue with redelivery by the clients' view alone. A client cannot tell whether its node has
 * confirmed a delivery, so an element that a `take` has delivered may appear again. `problemOfJobs` checks
 * that.
 */
export function problemOfRedeliveringQueue(
  history: readonly QueueOperation[],
  { queued, kept }: QueueContent,
): string | undefined {
  const taken = history.flatMap(({ kind, elements }) => (kind === "take" ? elements : []));
  const all = [...taken, ...queued, ...kept];
  const repeated = new Set(taken.filter((name) => all.indexOf(name) < all.lastIndexOf(name)));
  const others = (names: readonly string[]) => names.filter((name) => !repeated.has(name));
  const rest = history.map((operation) => ({ ...operation, elements: others(operation.elements) }));
  return problemOfQueue(rest, { queued: others(queued), kept: others(kept) }, true);
}

/**
 * Checks a queue whose pops are known by what the nodes wrote to their sockets. With redelivery, a pop of
 * unknown outcome explains no loss. It explains only that one element was absent for a while.
 */
export function problemOfJobs(
  history: readonly QueueOperation[],
  queued: readonly string[],
  redelivers: boolean,
): string | undefined {
  const problem = redelivers
    ? problemOfCopies(history, queued)
    : problemOfQueue(history, { queued, kept: [] });
  if (problem !== undefined) return problem;
  const unknownPops = history.filter(({ kind, outcome }) => kind === "take" && outcome === "unknown");
  const absence = unexplained(absencesOf(history, queued), redelivers ? unknownPops : []);
  return absence && `element ${absence.name} was passed over, although no pop can have held it`;
}

/** With redelivery, each element is delivered or queued, and only an unconfirmed delivery is repeated. */
function problemOfCopies(history: readonly QueueOperation[], queued: readonly string[]): string | undefined {
  const pushes = history.filter(({ kind, outcome }) => kind === "push" && outcome !== "aborted");
  const pops = history.filter(({ kind }) => kind === "take");
  const elementsIn = (operations: readonly QueueOperation[]) =>
    operations.flatMap(({ elements }) => elements);
  const seen = new Set([...elementsIn(pops), ...queued]);
  const [invented] = seen.difference(new Set(elementsIn(pushes)));
  if (invented !== undefined) return `element ${invented} exists, but no push can have added it`;
  const final = [...elementsIn(pops.filter(({ receipt }) => receipt === undefined)), ...queued];
  const repeated = final.find((name, at) => final.indexOf(name) < at);
  if (repeated !== undefined) return `element ${repeated} is duplicated, although its node could confirm it`;
  const added = seen.union(new Set(elementsIn(pushes.filter(({ outcome }) => outcome === "committed"))));
  const delivered = elementsIn(pops.filter(({ receipt }) => receipt !== "returned"));
  const [lost] = added.difference(new Set([...delivered, ...queued]));
  return lost && `element ${lost} is lost: it was written to no open socket, and is not queued`;
}

/**
 * The elements that left the queue before their first delivery: a pop returned nil or a later element, or
 * they are out of order in the end.
 */
function absencesOf(history: readonly QueueOperation[], queued: readonly string[]): Absence[] {
  const pops = history.filter(({ kind, outcome }) => kind === "take" && outcome === "committed");
  const all = history.flatMap((push) =>
    push.kind === "push" ? push.elements.map((name): Element => ({ name, push })) : [],
  );
  return all.flatMap((element, position) => {
    const { name, push } = element;
    const takenAtMs = pops.find(({ elements }) => elements.includes(name))?.invokedAtMs;
    const rank = queued.indexOf(name);
    if (takenAtMs === undefined && rank < 0) return [];
    const later = new Set(
      all.slice(position + 1).flatMap((other) => (precedes(element, other) ? other.name : [])),
    );
    const passes = ({ elements, invokedAtMs }: QueueOperation): boolean =>
      elements.length === 0
        ? push.outcome === "committed" && push.returnedAtMs < invokedAtMs
        : elements.some((other) => later.has(other));
    const atMs = Math.min(...pops.filter(passes).map(({ returnedAtMs }) => returnedAtMs));
    if (atMs < (takenAtMs ?? Number.POSITIVE_INFINITY)) return { name, atMs };
    const isBehind = takenAtMs === undefined && queued.slice(0, rank).some((other) => later.has(other));
    return isBehind ? { name, atMs: Number.MAX_VALUE } : [];
  });
}

function problemOfOrder(
  all: readonly Element[],
  queued: readonly string[],
  holdingPops: readonly QueueOperation[],
): string | undefined {
  const absences = all.flatMap((first, position) => {
    const rank = queued.indexOf(first.name);
    const overtakers = all.slice(position + 1).filter((second) => {
      if (!precedes(first, second)) return false;
      if (second.pop === undefined) return rank > 0 && queued.lastIndexOf(second.name, rank) >= 0;
      return rank >= 0 || second.pop.returnedAtMs < (first.pop?.invokedAtMs ?? 0);
    });
    const atMs = Math.min(Number.MAX_VALUE, ...overtakers.flatMap(({ pop }) => pop?.returnedAtMs ?? []));
    return overtakers.length === 0 ? [] : { name: first.name, atMs, by: overtakers[0]!.name };
  });
  const overtaken = unexplained(absences, holdingPops);
  return overtaken && `element ${overtaken.by} has overtaken element ${overtaken.name}`;
}

/**
 * Each element that left the queue undelivered needs its own pop of unknown outcome, sent before any later
 * element was delivered. It may be sent later if one of `holdingPops` had the element until then.
 */
function problemOfLosses(
  losses: readonly Element[],
  unknownPops: readonly QueueOperation[],
  all: readonly Element[],
  holdingPops: readonly QueueOperation[] = [],
): string | undefined {
  const deadlines = losses.map((lost) => {
    const later = all.slice(all.indexOf(lost) + 1).filter((other) => precedes(lost, other));
    const atMs = Math.min(Number.MAX_VALUE, ...later.flatMap(({ pop }) => pop?.returnedAtMs ?? []));
    return { name: lost.name, atMs };
  });
  const pops = [...unknownPops, ...holdingPops].sort((a, b) => a.invokedAtMs - b.invokedAtMs);
  const lost = unexplained(deadlines, pops) ?? deadlines[unknownPops.length];
  return lost && `element ${lost.name} is lost: it has left the queue, and no consumer can have received it`;
}

/** The first absence for which no pop of unknown outcome is left that was sent in time. */
function unexplained<Found extends Absence>(
  absences: readonly Found[],
  unknownPops: readonly QueueOperation[],
): Found | undefined {
  return absences
    .toSorted((a, b) => a.atMs - b.atMs)
    .find(({ atMs }, rank) => rank >= unknownPops.length || unknownPops[rank]!.invokedAtMs > atMs);
}

/** Whether `first`, which was sent before `second`, must also be before it in the queue. */
function precedes({ push: first }: Element, { push: second }: Element): boolean {
  return first === second || (first.outcome === "committed" && first.returnedAtMs < second.invokedAtMs);
}
