/**
 * The loops that use only single puts and gets, and so are the same for all engines. A process measures one
 * engine, so the compiler can inline that engine's calls.
 */

import { concurrently } from "../harness/timing.ts";
import { type Contender, turn } from "./contender.ts";
import { type KeySequence, newKey } from "./data.ts";

/** Each call must copy its key and value before it returns. */
export interface SingleCalls {
  /** The number of unsynced writes in flight at which the engine is fastest. */
  readonly writesInFlight: number;
  /** Whether writes complete in order, so that the last promise covers all. */
  readonly isOrdered: boolean;
  put(key: Uint8Array, value: Uint8Array): Promise<unknown>;
  putSynced(key: Uint8Array, value: Uint8Array): Promise<unknown>;
  /** Returns `undefined` for a missing key. */
  get(key: Uint8Array): unknown;
}

const READS_PER_WRITE = 10;
/** In `getWhileWriting`, the reader awaits its writes after this many. */
const WRITES_BESIDE_READS = 1000;
/** Reads in `getWhileWriting` between two turns of the event loop. Writes can finish only between turns. */
const READS_PER_TURN = 200;

export function loopsOf(
  calls: SingleCalls,
): Pick<Contender, "put" | "putAwaited" | "putSynced" | "get" | "getWhileWriting"> {
  const { writesInFlight, isOrdered, put, putSynced, get } = calls;
  const key = newKey();
  const next = (keys: KeySequence): Uint8Array => {
    keys.nextInto(key);
    return key;
  };
  const pending: Promise<unknown>[] = [];
  let inFlight = 0;
  const track = (write: Promise<unknown>): void => {
    pending[isOrdered ? 0 : inFlight] = write;
    inFlight++;
  };
  const drain = (): Promise<unknown> | undefined => {
    inFlight = 0;
    return isOrdered ? pending[0] : Promise.all(pending.splice(0));
  };
  return {
    async put(keys, values, count) {
      for (let i = 0; i < count; i++) {
        track(put(next(keys), values.next()));
        if (inFlight === writesInFlight) await drain();
      }
      await drain();
    },
    async putAwaited(keys, values, count) {
      for (let i = 0; i < count; i++) await put(next(keys), values.next());
    },
    async putSynced(keys, values, count, writers) {
      let left = count;
      await concurrently(writers, async () => {
        while (left-- > 0) await putSynced(next(keys), values.next());
      });
    },
    async get(keys, target, count) {
      let found = 0;
      for (let i = 0; i < count; i++) {
        keys.nextInto(target);
        if (get(target) !== undefined) found++;
      }
      return found;
    },
    async getWhileWriting(keys, written, values, count) {
      let found = 0;
      for (let i = 0; i < count; i++) {
        if (get(next(keys)) !== undefined) found++;
        if (i % READS_PER_WRITE === 0) track(put(next(written), values.next()));
        if (inFlight === WRITES_BESIDE_READS) await drain();
        if (i % READS_PER_TURN === READS_PER_TURN - 1) await turn();
      }
      await drain();
      return found;
    },
  };
}
