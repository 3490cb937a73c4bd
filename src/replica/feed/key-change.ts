/** Translates the mutations of a record into the changes that watchers see. */
import type { KeyChange } from "../../../protocol/client/feed-messages.ts";
import type { KeyType } from "../../../protocol/key-types.ts";
import type { KeyMutation, Mutation } from "../../../protocol/log/mutations.ts";
import { typeOf } from "../../data/collection-header.ts";
import { deadlineOnWall } from "../../data/deadlines.ts";
import { eventRowOf } from "../../data/events.ts";
import { EXPIRED } from "../../data/key-events.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { equalBytes } from "../../lib/bytes.ts";
import type { ReadTime } from "../read/read-transaction.ts";

/** Deadlines are log times, but watchers get times of the wall clock. */
export type CurrentTime = Pick<ReadTime, "clockMs" | "wallMs">;

/**
 * Returns the change for `mutations[at]`, which must have a key. Returns `undefined` if the mutation changes
 * nothing, or if a neighboring mutation reports the change.
 */
export function keyChangeOf(
  mutations: readonly Mutation[],
  at: number,
  index: number,
  offset: number,
  revision: number,
  { clockMs, wallMs }: CurrentTime,
): KeyChange | undefined {
  const kind = kindOf(mutations, at);
  if (kind === undefined) return undefined;
  const mutation = mutations[at] as KeyMutation;
  const { key, event: operation } = mutation;
  const isPut = mutation.kind === "put";
  const type = isPut ? typeOf(mutation) : kind === "update" ? typeOfSplice(operation) : undefined;
  const value = isPut && kind === "put" ? mutation.value : undefined;
  const deadline = "deadline" in mutation ? deadlineOnWall(mutation.deadline, clockMs, wallMs) : undefined;
  return { kind, index, offset, revision, key, operation, type, value, deadline };
}

function kindOf(mutations: readonly Mutation[], at: number): KeyChange["kind"] | undefined {
  const mutation = mutations[at] as KeyMutation;
  const isSilent = mutation.event === NO_EVENT;
  switch (mutation.kind) {
    case "put":
      if (mutation.isCollection) return "update";
      // An edit of a missing key, such as APPEND, first stores an empty string. Only the edit is reported.
      return isSilent && splices(mutations[at + 1], mutation.key) ? undefined : "put";
    case "splice":
      return isSilent && splices(mutations[at - 1], mutation.key) ? undefined : "update";
    case "setDeadline":
      return isSilent ? undefined : "deadline";
    case "delete":
      return mutation.event === EXPIRED ? "expire" : "delete";
    case "notify":
      return mutation.event === EXPIRED ? "expire" : undefined;
  }
}

function splices(mutation: Mutation | undefined, key: Uint8Array): boolean {
  return mutation?.kind === "splice" && equalBytes(mutation.key, key);
}

/** The log does not store the type with a splice. Returns `undefined` for an unknown event. */
function typeOfSplice(event: string): KeyType | undefined {
  const type = eventRowOf(event)?.type;
  return type === "any" ? undefined : type;
}
