/**
 * MGET, EXISTS and TOUCH across groups, without locks and without the coordinator.
 *
 * The client's node reads the keys of each group, and after all responses reads their versions again. If none has changed, all keys had
 * their values at the moment between the two rounds. A read waits for the locks of its keys, so it cannot miss a transaction that was
 * committed before that moment, and that some group has yet to apply.
 */
import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import {
  decodeVersionedRead,
  type VersionedRead,
  versionedRead,
} from "../../../redis/commands/versioned-reads.ts";
import { errorText } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";
import { type GroupKeys, keysByGroup, queryGroups } from "./group-queries.ts";
import type { PendingCommand } from "./pending-command.ts";

/** A string is the error to reply with. `undefined`: the coordinator may do better. */
type Result = VersionedRead | string | undefined;

/** Replies to the command, or calls `fallBack` if a key has changed, a group has split or the values are too large. */
export function doubleRead(context: CommandContext, pending: PendingCommand, fallBack: () => void): void {
  const { command, keys, position } = pending;
  const parts = keysByGroup(context.server.cluster.groupsOf(context.database), keys!);
  const returnsValues = command.name === "mget";
  let reservedBytes = 0;
  const collect = (response: ClientResponse): Result => {
    const result = parse(response);
    const bytes =
      typeof result === "object" ? result.values.reduce((sum, value) => sum + (value?.length ?? 0), 0) : 0;
    reservedBytes += bytes;
    return bytes === 0 || context.reserve(bytes) ? result : context.tooManyBytes;
  };
  const giveUp = (error: string | undefined): void => {
    context.reserve(-reservedBytes);
    if (error === undefined) fallBack();
    else context.error(position, error);
  };
  const round = (withValues: boolean, done: (reads: readonly VersionedRead[]) => void): void => {
    const stepOf = (own: readonly Uint8Array[]): readonly Uint8Array[] =>
      versionedRead(command, own, withValues);
    queryGroups(context, parts, { consistency: "linearizable", stepOf, parse: collect }, (results) => {
      if (results.every((result) => typeof result === "object")) done(results);
      else giveUp(results.find((result) => typeof result === "string"));
    });
  };
  round(returnsValues, (first) =>
    round(false, (second) => {
      if (
        first.some(
          ({ version, existing }, i) => version !== second[i]!.version || existing !== second[i]!.existing,
        )
      ) {
        giveUp(undefined);
      } else if (returnsValues) {
        const values = inOrder(parts, first);
        for (const value of values) context.server.times.lookedUp(value !== undefined);
        context.list(position, values, reservedBytes);
      } else {
        context.begin(position).integer(first.reduce((sum, { existing }) => sum + existing, 0));
        context.end(position);
      }
    }),
  );
}

function parse(response: ClientResponse): Result {
  if (response.kind === "value" && response.value !== undefined)
    return decodeVersionedRead(decodeResult(response.value).replies[0]!);
  const mayFallBack =
    response.kind === "error" && (response.error === "CROSS_SHARD" || response.error === "TOO_LARGE");
  return mayFallBack ? undefined : errorText(response);
}

/** The values of all groups in the order of the command's keys. */
function inOrder(
  parts: readonly GroupKeys[],
  reads: readonly VersionedRead[],
): readonly (Uint8Array | undefined)[] {
  const values: (Uint8Array | undefined)[] = new Array(parts.reduce((sum, { keys }) => sum + keys.length, 0));
  for (const [part, { indexes }] of parts.entries())
    for (const [at, value] of reads[part]!.values.entries()) values[indexes[at]!] = value;
  return values;
}
