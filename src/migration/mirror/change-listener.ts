import { nameOfBytes } from "../../lib/bytes.ts";
import type { Job } from "../job.ts";
import type { MirrorBacklog } from "./backlog.ts";
import { describeKey } from "./compare.ts";
import { hasIncludedName } from "./selection.ts";

/**
 * Returns a listener for the events of one primary or log. It lists each key in the backlog, and counts the
 * writes of clients, which expiry is not.
 */
export function changeListenerOf(
  job: Job,
  backlog: MirrorBacklog,
): (database: number, key: Uint8Array, event: string) => void {
  /**
   * The hash whose fields have just expired. Its further edits and its deletion may belong to that expiry.
   */
  let expiring: string | undefined;
  return (database, key, event) => {
    // The mirror's own reads of missing keys cause this event.
    if (event === "keymiss" || !hasIncludedName(job, key)) return;
    const isOfExpiry = (event === "del" || event === "") && expiring === `${database} ${nameOfBytes(key)}`;
    if (event === "hexpired") expiring = `${database} ${nameOfBytes(key)}`;
    else if (event !== "" || !isOfExpiry) expiring = undefined;
    if (event === "expired" || event === "hexpired" || (isOfExpiry && event === ""))
      return backlog.addExpired(database, key);
    // A client's DEL right after an expiry looks the same, so the deletion is always copied.
    backlog.addChanged(database, key);
    if (!isOfExpiry)
      backlog.wrote(() => `${event === "" ? "a change" : `"${event}"`} of ${describeKey(database, key)}`);
  };
}
