/** Decides what became of each acknowledged job. */

/** The ids of the jobs for each kind of event, once per occurrence. libraries.ts describes the events. */
export type Events = Readonly<Record<"acknowledged" | "received" | "ran", readonly string[]>>;

export interface Outcome {
  readonly acknowledged: number;
  /** Jobs that are gone although no worker has received them. */
  readonly lost: readonly string[];
  /** Jobs that a worker has received, and that are gone without having run. */
  readonly dropped: readonly string[];
  /** Jobs that have not run but are still in the store, by key. */
  readonly stored: Readonly<Record<string, readonly string[]>>;
  /** Jobs that have run more than once. */
  readonly repeated: readonly string[];
}

export function eventsIn(text: string): Events {
  const idsOf = (event: keyof Events): string[] => text.match(new RegExp(`(?<=^${event} ).+`, "gm")) ?? [];
  return { acknowledged: idsOf("acknowledged"), received: idsOf("received"), ran: idsOf("ran") };
}

/** The acknowledged jobs that have not run. */
export function missingJobs({ acknowledged, ran }: Events): string[] {
  return [...new Set(acknowledged).difference(new Set(ran))];
}

/** `contents` has the text of each key that may hold jobs. */
export function outcomeOf(events: Events, contents: ReadonlyMap<string, string>): Outcome {
  const stored: Record<string, string[]> = {};
  const lost: string[] = [];
  const dropped: string[] = [];
  for (const id of missingJobs(events)) {
    const pattern = new RegExp(`${id}(?!\\d)`);
    const key = contents.keys().find((name) => pattern.test(contents.get(name)!));
    if (key !== undefined) stored[key] = [...(stored[key] ?? []), id];
    else (events.received.includes(id) ? dropped : lost).push(id);
  }
  const runs = Map.groupBy(events.ran, (id) => id);
  const repeated = [...runs.keys()].filter((id) => runs.get(id)!.length > 1);
  return { acknowledged: events.acknowledged.length, lost, dropped, stored, repeated };
}
