import { nameOfBytes } from "../../lib/bytes.ts";
import type { Backlog } from "./backlog.ts";
import { describeKey } from "./copier.ts";

/**
 * Returns a listener for the events of one primary or log. It lists each key in the backlog, and counts the
 * writes of clients, which expiry is not.
 */
export function changeListenerOf(
  backlog: Backlog,
): (database: number, key: Uint8Array, event: string) => void {
  /** The hash whose fields have just expired. Its further edits and its deletion belong to that expiry. */
  let expiring: string | undefined;
  return (database, key, event) => {
    // The mirror's own reads of missing keys cause this event.
    if (event === "keymiss") return;
    backlog.addChanged(database, key);
    if (event === "hexpired") expiring = nameOfBytes(key);
    else if (event !== "expired" && !((event === "del" || event === "") && expiring === nameOfBytes(key))) {
      expiring = undefined;
      backlog.wrote(() => `${event === "" ? "a change" : `"${event}"`} of ${describeKey(database, key)}`);
    }
  };
}
