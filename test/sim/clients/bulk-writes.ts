/**
 * A client that keeps slow links busy for `checks/sent-bytes.ts`. It deletes each long value again, because
 * the tiny tables of a run would otherwise rewrite it in most compactions.
 */
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { shardOf } from "./keys.ts";

export interface BulkWritesOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  readonly untilMs: number;
  /** A leaderless keyspace of registers, if there is one. */
  readonly leaderless: () => KeyspaceId | undefined;
}

const VALUE_BYTES_MIN = 100_000;
const VALUE_BYTES_MAX = 600_000;
const PAUSE_MS_MAX = 1200;

export async function writeBulk({
  clock,
  random,
  machines,
  shards,
  untilMs,
  leaderless,
}: BulkWritesOptions): Promise<void> {
  for (;;) {
    await new Promise<void>((resolve) => clock.timer(random.float() * PAUSE_MS_MAX, resolve));
    if (clock.nowMs() >= untilMs) return;
    // The key sorts before the ranges that other clients scan.
    const name = `!bulk${random.below(2)}`;
    // The tiny bound on forwarded bytes rarely has room for a long value.
    const machine = machines.find(
      ({ components }) => components?.host.replicaOf(shardOf(name, shards))?.isLeader,
    );
    if (machine === undefined) continue;
    const keyspace = random.below(3) === 0 ? leaderless() : undefined;
    const target = { stamp: NO_SESSION, key: utf8(name), keyspace };
    const value = new Uint8Array(VALUE_BYTES_MIN + random.below(VALUE_BYTES_MAX - VALUE_BYTES_MIN));
    void machine
      .execute({ kind: "put", ...target, value, condition: "always" }, "redirect")
      .then(() => machine.execute({ kind: "delete", ...target }, "forward"));
  }
}
