/**
 * How two replicas' records of a key become one. `merge` is idempotent, commutative and associative. So
 * replicas that have seen the same changes hold the same record, whatever the order, and however often a
 * change arrived.
 */
import { assert } from "../../lib/assert.ts";
import { mergeCounters } from "./counter.ts";
import type { CounterRecord, LeaderlessRecord, RegisterRecord, SiblingsRecord } from "./record.ts";
import { mergeSiblings } from "./siblings.ts";
import { compareDots } from "./version.ts";

/** The record that has seen what either of two records of a key has. */
export function merge(a: LeaderlessRecord, b: LeaderlessRecord): LeaderlessRecord {
  assert(a.kind === b.kind, `a ${a.kind} and a ${b.kind} record of one key`);
  if (a.kind === "register") return mergeRegisters(a, b as RegisterRecord);
  return a.kind === "siblings" ? mergeSiblings(a, b as SiblingsRecord) : mergeCounters(a, b as CounterRecord);
}

function mergeRegisters(a: RegisterRecord, b: RegisterRecord): RegisterRecord {
  const [newer, older] = compareDots(a, b) >= 0 ? [a, b] : [b, a];
  const deadline = older.deadline;
  // Also where the newer one is a deletion: a third record may lie between the two.
  if (deadline === undefined || compareDots(deadline, newer) <= 0) return newer;
  if (newer.deadline !== undefined && compareDots(newer.deadline, deadline) >= 0) return newer;
  return { ...newer, deadline };
}
