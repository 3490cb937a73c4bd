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
  const round = (withValues: boolean, done: (reads: readonly VersionedRead[]) => void): void => {
    const stepOf = (own: readonly Uint8Array[]): readonly Uint8Array[] =>
      versionedRead(command, own, withValues);
    queryGroups(context, parts, { consistency: "linearizable", stepOf, parse }, (results) => {
      const error = results.find((result) => typeof result === "string");
      if (error !== undefined) context.error(position, error);
      else if (results.includes(undefined)) fallBack();
      else done(results as readonly VersionedRead[]);
    });
  };
  round(returnsValues, (first) =>
    round(false, (second) => {
      const isSame = first.every(
        ({ version, existing }, i) => version === second[i]!.version && existing === second[i]!.existing,
      );
      if (!isSame) fallBack();
      else if (returnsValues) replyWithValues(context, pending, parts, first);
      else {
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

function replyWithValues(
  context: CommandContext,
  { keys, position }: PendingCommand,
  parts: readonly GroupKeys[],
  reads: readonly VersionedRead[],
): void {
  const values = new Array<Uint8Array | undefined>(keys!.length);
  let bytes = 0;
  for (const [part, { indexes }] of parts.entries()) {
    for (const [at, value] of reads[part]!.values.entries()) {
      values[indexes[at]!] = value;
      bytes += value?.length ?? 0;
      context.server.times.lookedUp(value !== undefined);
    }
  }
  if (context.reserve(bytes)) context.list(position, values, bytes);
  else {
    context.reserve(-bytes);
    context.error(position, context.tooManyBytes);
  }
}
