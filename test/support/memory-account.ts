import type { Clock } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import type { Holder } from "../../src/memory/memory-account.ts";
import { MemoryAccount } from "../../src/memory/memory-account.ts";

export function memoryAccount(
  maxBytes = 2 ** 30,
  clock: Pick<Clock, "endOfTurn"> = systemClock(),
): MemoryAccount {
  return new MemoryAccount(clock, { maxBytes, overdraftBytes: maxBytes });
}

/** The owner of a holding that the account has no reason to close. */
export const IDLE_HOLDER: Holder = { movedBytes: 0, queuedBytes: 0, awaitsClient: false, disconnect() {} };
