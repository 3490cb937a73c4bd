/** The writes beside which a node recovers or is copied, and the check that a copy has them. */
import { randomInt } from "node:crypto";
import type { Client } from "../../src/client/client.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { KeySpace, Workload } from "../../src/load/workload.ts";
import { tell } from "../harness/output.ts";
import { redisClient, type ServerProcess } from "../harness/servers.ts";
import { concurrently, timeMs } from "../harness/timing.ts";
import { sendSteadily } from "../load/open-loop.ts";
import { valueAt } from "../load/payloads.ts";
import { numbered } from "../load/redis-load.ts";
import type { Figures, Run } from "./store.ts";
import { hashesFor } from "./writes.ts";

const WRITES_PER_SECOND = 2000;
const IN_FLIGHT_MAX = 1000;
const SAMPLES = 2000;
const READERS = 16;

/** With this timeout, the client library retries a write until a restarted node serves again. */
export const PATIENT = { requestTimeoutMs: 120_000 } as const;

/** Overwrites random strings. Each string has one loaded value, and one other value after any write. */
export class SteadyWrites {
  /** The numbers of the strings, in the order of the acknowledgements. */
  readonly #acknowledged: number[] = [];
  readonly #client: Client;
  readonly #run: Run;
  readonly #source: Workload;

  constructor(client: Client, run: Run) {
    this.#client = client;
    this.#run = run;
    this.#source = new Workload("put", new KeySpace(run.keys), seededRandom(1));
  }

  get count(): number {
    return this.#acknowledged.length;
  }

  /**
   * Writes while `work` runs. Returns its duration and the writes' figures, in rows that begin with `phase`.
   */
  async during(phase: string, work: () => Promise<unknown>): Promise<Figures> {
    tell(`${this.#run.subject}: ${phase}`);
    const elapsedMs = timeMs(work);
    const loop = { source: this.#source, rate: WRITES_PER_SECOND, clients: IN_FLIGHT_MAX };
    const { p99, max, errors } = await sendSteadily(loop, elapsedMs, async (_kind, _client, index) => {
      await this.#client.put(numbered("key:", index), this.#newValueAt(index));
      this.#acknowledged.push(index);
    });
    return {
      [`${phase}: time, s`]: (await elapsedMs) / 1000,
      [`${phase}: p99 of the writes, ms`]: p99,
      [`${phase}: longest write, ms`]: max,
      [`${phase}: failed writes`]: errors,
    };
  }

  /** Measures the writes on an undisturbed store, after a warm-up. */
  async alone(phase: string): Promise<Figures> {
    await this.during("warm-up", () => Bun.sleep(this.#run.seconds * 500));
    return this.during(phase, () => Bun.sleep(this.#run.seconds * 1000));
  }

  /**
   * Reads random strings and hashes, and random overwritten strings, from the node's own replica. Rejects if
   * a value is wrong. The node must have the first `count` acknowledged writes, and may have later ones.
   */
  async verify({ port }: ServerProcess, count = this.count): Promise<void> {
    const { subject, keys, valueBytes } = this.#run;
    tell(`${subject}: verifying`);
    using client = redisClient(port);
    await client.send("READONLY", []);
    const checkString = async (index: number, ...older: readonly Uint8Array[]): Promise<void> => {
      const key = numbered("key:", index);
      const found = await client.getBuffer(key);
      if (found === null) throw new Error(`${subject}: ${key} is missing`);
      if (![this.#newValueAt(index), ...older].some((value) => Buffer.compare(value, found) === 0))
        throw new Error(`${subject}: ${key} has a wrong value`);
    };
    await concurrently(READERS, async () => {
      for (let i = 0; i < SAMPLES / READERS; i++) {
        const [string, hash] = [randomInt(keys), numbered("hash:", randomInt(hashesFor(keys)))];
        await checkString(string, valueAt(string, valueBytes));
        await checkString(this.#acknowledged[randomInt(count)]!);
        if ((await client.hstrlen(hash, "field")) !== valueBytes)
          throw new Error(`${subject}: ${hash} lacks its field`);
      }
    });
  }

  #newValueAt(index: number): Uint8Array {
    return valueAt(index + 1, this.#run.valueBytes);
  }
}
