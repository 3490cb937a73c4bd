/** Decides which keys a mirror copies, and `flotilla compare` compares. */
import { type Words, wordsOf } from "../import/follow/units.ts";
import type { Job } from "../job.ts";
import { isOwnKey, type Store } from "./store.ts";

/** `blocked`: both stores have the key, and its type is excluded in only one of them. */
export type Standing = "included" | "excluded" | "blocked";

/** A mirror would delete the target's keys that only the earlier run has excluded. */
export const OTHER_EXCLUSIONS = "the unfinished copy has other values of --exclude or --exclude-type";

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
    const types = [type, ofTarget![at]!].filter((name) => name !== "none");
    if (!types.some((name) => exclusions.hasType(name))) return "included";
    return types.every((name) => exclusions.hasType(name)) ? "excluded" : "blocked";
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
