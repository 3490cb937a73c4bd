import { spyOn } from "bun:test";
import { SYSTEM_GROUP } from "../../../protocol/ids.ts";
import { LogStore } from "../../../src/replica/log/log-store.ts";

/**
 * Returns the size of the entries that the data groups of this process log during an action. The system group
 * is excluded, because a timer makes it log placement reports.
 */
export async function bytesLoggedDuring(action: () => Promise<void>): Promise<number> {
  using append = spyOn(LogStore.prototype, "append");
  await action();
  return append.mock.calls
    .flatMap(([group, , entries]) => (group === SYSTEM_GROUP ? [] : entries))
    .reduce((sum, { data }) => sum + data.length, 0);
}
