import { eventually } from "../eventually.ts";

/** Waits until `condition` holds. A hanging wait fails with the condition's source text. */
export async function waitFor(condition: () => boolean): Promise<void> {
  await eventually(String(condition), condition);
}
