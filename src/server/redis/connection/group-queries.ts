import type { Step } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { ClientResponse, Consistency } from "../../../../protocol/messages.ts";
import type { GroupMap } from "../cluster/group-map.ts";
import type { CommandContext } from "../context.ts";
import { requestOf } from "./local-call.ts";

/** The keys of a command that belong to one group, and their positions among all its keys. */
export interface GroupKeys {
  readonly group: number;
  readonly keys: Uint8Array[];
  readonly indexes: number[];
}

export function keysByGroup(groups: GroupMap, keys: readonly Uint8Array[]): GroupKeys[] {
  const parts = new Map<number, GroupKeys>();
  for (const [index, key] of keys.entries()) {
    const group = groups.groupOfKey(key);
    const part = parts.get(group) ?? { group, keys: [], indexes: [] };
    part.keys.push(key);
    part.indexes.push(index);
    parts.set(group, part);
  }
  return [...parts.values()];
}

/**
 * Sends a read-only step to the group of each part. `parse` gets each borrowed response. `done` gets the
 * results in a later turn, and so may send further requests.
 */
export function queryGroups<Result>(
  context: Pick<CommandContext, "execute" | "server">,
  parts: readonly GroupKeys[],
  query: {
    readonly consistency: Consistency;
    stepOf(keys: readonly Uint8Array[], part: number): Step;
    parse(response: ClientResponse, part: number): Result;
  },
  done: (results: readonly Result[]) => void,
): void {
  const results = new Array<Result>(parts.length);
  let left = parts.length;
  const sink: ReplySink = {
    reply: (index, response) => {
      results[index] = query.parse(response, index);
      if (--left === 0) context.server.later(() => done(results));
    },
  };
  for (const [index, { keys }] of parts.entries())
    context.execute(requestOf(keys[0]!, query.stepOf(keys, index), query.consistency), sink, index);
}
