/** Commands on strings. The engine holds a string's bytes as they are, without a type tag. */
import type {
  Batch,
  CompareAndSet,
  Increment,
  Put,
  PutCondition,
  PutWith,
} from "../../../../protocol/messages.ts";
import { parseInt64 } from "../../../data/integer.ts";
import { equalBytes, utf8 } from "../../../lib/bytes.ts";
import { deadlineOf } from "../expiry.ts";
import type { KeyData } from "../key-data.ts";
import { type CommandReply, FALSE, INTEGER_OVERFLOW, NOT_AN_INTEGER, TRUE } from "./replies.ts";

export const STRING_COMMANDS = {
  put,
  putWith,
  increment,
  compareAndSet,
  batch,
} as const;

function put(command: Put, data: KeyData): CommandReply {
  const place = data.locate(command.keyspace, command.key);
  if (command.condition !== "always" && !holds(command.condition, data.get(place))) return FALSE;
  data.put(place, command.value);
  return TRUE;
}

/** A put with a deadline, or one that replies with the old value. */
function putWith(command: PutWith, data: KeyData): CommandReply {
  const place = data.locate(command.keyspace, command.key);
  const deadline = command.expiry === "keep" ? data.deadline(place) : deadlineOf(command, data.nowMs);
  const needsOld = command.answersOld || command.condition !== "always";
  const old = needsOld ? data.get(place) : undefined;
  const takesEffect = holds(command.condition, old);
  if (takesEffect) data.putUntil(place, command.value, deadline);
  if (command.answersOld) return { kind: "value", value: old, ageMs: 0 };
  return takesEffect ? TRUE : FALSE;
}

function increment(command: Increment, data: KeyData): CommandReply {
  const place = data.locate(command.keyspace, command.key);
  const deadline = data.deadline(place);
  const current = data.get(place);
  const before = current === undefined ? 0n : parseInt64(current);
  if (before === undefined) return NOT_AN_INTEGER;
  const value = before + command.delta;
  if (BigInt.asIntN(64, value) !== value) return INTEGER_OVERFLOW;
  data.putUntil(place, utf8(String(value)), deadline);
  return { kind: "integer", value };
}

/** Sets or deletes a key if its value, or its absence, is what the client expects. */
function compareAndSet(command: CompareAndSet, data: KeyData): CommandReply {
  const place = data.locate(command.keyspace, command.key);
  const current = data.get(place);
  const matches =
    current === undefined || command.expected === undefined
      ? current === command.expected
      : equalBytes(current, command.expected);
  if (!matches) return FALSE;
  if (command.value !== undefined) data.put(place, command.value);
  else if (current !== undefined) data.delete(place);
  return TRUE;
}

function batch(command: Batch, data: KeyData): CommandReply {
  for (const entry of command.entries) data.put(data.locate(command.keyspace, entry.key), entry.value);
  return TRUE;
}

function holds(condition: PutCondition, old: Uint8Array | undefined): boolean {
  return condition === "always" || (old !== undefined) === (condition === "ifPresent");
}
