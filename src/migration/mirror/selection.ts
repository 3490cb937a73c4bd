/** Decides which keys a mirror copies, and `flotilla compare` compares. */
import { type Words, wordsOf } from "../import/follow/units.ts";
import type { Job } from "../job.ts";
import { isOwnKey, type Store } from "./store.ts";

/** `blocked`: the source's key is to be copied, but the target has an excluded key of that name. */
export type Standing = "included" | "excluded" | "blocked";

const TYPE = wordsOf("TYPE");

export function hasIncludedName({ exclusions }: Job, key: Uint8Array): boolean {
  return !isOwnKey(key) && !exclusions?.hasName(key);
}

/** Judges keys by their types. It sends no request unless the user excludes types. */
export async function standingsOf(
  { exclusions }: Job,
  source: Store,
  target: Store,
  database: number,
  keys: Words,
): Promise<Standing[]> {
  if (!exclusions?.hasTypes) return keys.map(() => "included");
  const [ofSource, ofTarget] = await Promise.all(
    [source, target].map(async (store) =>
      (await store.ask(database, keys, [TYPE])).map(([type]) => String(type ?? "none")),
    ),
  );
  return ofSource!.map((type, at) => {
    if (exclusions.hasType(type)) return "excluded";
    if (!exclusions.hasType(ofTarget![at])) return "included";
    return type === "none" ? "excluded" : "blocked";
  });
}

/** Whether the store has keys that are not excluded. */
export async function hasKeys(job: Job, store: Store): Promise<boolean> {
  for (const database of await store.databases()) {
    for await (const page of store.scan(database)) {
      const keys = page.filter((key) => hasIncludedName(job, key));
      if ((await standingsOf(job, store, store, database, keys)).includes("included")) return true;
    }
  }
  return false;
}
