/** The requests that the clients of a load repeat. All are encoded before the measurement. */
import { eventually } from "../../test/support/eventually.ts";
import { callRedis } from "../harness/servers.ts";
import { sum } from "../harness/statistics.ts";
import type { LoadSocket } from "../load/load-socket.ts";
import { loadRedis, numbered, type Pipeline, pipelineOf, type RawCommand } from "../load/redis-load.ts";
import { type Errors, sendCounting } from "./errors.ts";
import type { Result, Trial } from "./trial.ts";

export interface Work {
  /** The commands of one request. */
  readonly commands: number;
  /** Sends one request, and returns how many commands succeeded. Rejects if the connection closes. */
  send(socket: LoadSocket, errors: Errors, client: number): Promise<number>;
  /** Compares the stored data with the replies so far. */
  check?(): Promise<Pick<Result, "lost" | "repeated">>;
}

export const VALUE = "v".repeat(16);
/** The number of different requests of a writing load. Each has its own counter. */
const VARIANTS = 200;
const SCRIPT =
  "local x = 0 for i = 1, tonumber(ARGV[1]) do x = x + i % 7 end return redis.call('INCR', KEYS[1])";
const CALIBRATION = { firstLoops: 200_000, rounds: 3, seconds: 0.3 };

export function scaled({ scale }: Trial, count: number): number {
  return Math.ceil(scale * count);
}

export function reads(command: RawCommand): Work {
  const pipeline = pipelineOf([command]);
  return { commands: 1, send: async (socket, errors) => 1 - (await sendCounting(socket, pipeline, errors)) };
}

/** Pipelines of `SET`. A repeated `SET` leaves no trace, so the last command is `INCR` instead. */
export function pipelines(trial: Trial, depth: number): Work {
  return countedWrites(trial, (counter) => [
    ...Array.from({ length: depth - 1 }, (_, i) => ["SET", `${counter}:${i}`, VALUE]),
    ["INCR", counter],
  ]);
}

/**
 * Scripts that compute, and then increment a counter. The loop is calibrated with the server's CPU time,
 * which, unlike the latency, does not include the waits for the disk and for a core.
 */
export async function scripts(trial: Trial, targetMs: number): Promise<Work> {
  let loops = CALIBRATION.firstLoops;
  for (let round = 0; round < CALIBRATION.rounds; round++) {
    const command = ["EVAL", SCRIPT, "1", "calibration", String(loops)];
    const sample = await loadRedis(trial.servers, { command, clients: 1, seconds: CALIBRATION.seconds });
    if (!sample.mainThreadMicros) throw new Error("the kernel does not report the CPU time of threads");
    loops = Math.ceil((loops * 1000 * targetMs) / sample.mainThreadMicros);
  }
  return countedWrites(trial, (counter) => [["EVAL", SCRIPT, "1", counter, String(loops)]]);
}

/**
 * Each request increments a counter once. A request without a successful reply may have run or not, so the
 * counter must lie between the numbers of acknowledged and sent requests.
 */
function countedWrites(trial: Trial, commandsFor: (counter: string) => RawCommand[]): Work {
  const variants = Array.from({ length: scaled(trial, VARIANTS) }, (_, i) => {
    const counter = numbered("count:", i);
    const pipeline: Pipeline = pipelineOf(commandsFor(counter));
    return { counter, pipeline, sent: 0, acknowledged: 0 };
  });
  let next = 0;
  return {
    commands: variants[0]!.pipeline.replies,
    async send(socket, errors) {
      const variant = variants[next++ % variants.length]!;
      variant.sent++;
      const failed = await sendCounting(socket, variant.pipeline, errors);
      if (failed === 0) variant.acknowledged++;
      return variant.pipeline.replies - failed;
    },
    async check() {
      const stored = await eventually("the counters can be read", () =>
        callRedis<unknown[]>(trial.port, ["MGET", ...variants.map(({ counter }) => counter)]),
      );
      return {
        lost: sum(variants.map(({ acknowledged }, i) => Math.max(0, acknowledged - Number(stored[i])))),
        repeated: sum(variants.map(({ sent }, i) => Math.max(0, Number(stored[i]) - sent))),
      };
    },
  };
}
