import { relative, sep } from "node:path";
import { DamageRecord, readDamage, writeDamage } from "../cluster/damage/damage-record.ts";
import { type Env, FileError } from "../env/env.ts";
import { damageOf } from "../storage/storage-error.ts";
import { chainOf, failureCauseOf } from "./failure-cause.ts";

/**
 * Records in `damage.json` the damage or the disk error that ends a node, because a supervisor may restart
 * the node before an operator has seen the log. Ignores other errors. Never throws: the disk may be gone.
 */
export function recordFailure(env: Pick<Env, "fs" | "log" | "clock">, directory: string, error: Error): void {
  const chain = chainOf(error);
  const damage = chain.map(damageOf).find((found) => found !== undefined);
  try {
    if (damage !== undefined) {
      const store = relative(directory, damage.path).split(sep)[0] === "quorum" ? "quorum" : "engine";
      new DamageRecord(env, directory).found(store, damage);
    } else if (failureCauseOf(error) === "damagedLog") {
      new DamageRecord(env, directory).add("raft-log", "", error.message);
    } else if (chain.some((cause) => cause instanceof FileError)) {
      const failure = { message: error.message, timeMs: Math.round(env.clock.wallMs()) };
      writeDamage(env.fs, directory, { ...readDamage(env.fs, directory), failure });
    }
  } catch (refusal) {
    env.log.warn("cannot record the failure in the data directory", { error: refusal });
  }
}
