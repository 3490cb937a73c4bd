/** Steps near the limit of a cluster. All keys of one step have the same hash tag. */
import { randomBytes } from "node:crypto";
import type { StepLimits } from "../../protocol/step-limits.ts";
import { concatBytes } from "../../src/lib/bytes.ts";
import { type CountingClient, command, commandOf } from "./crowd.ts";

export interface LargeStep {
  /** The size that counts toward the limit. */
  readonly bytes: number;
  readonly request: Uint8Array;
  /** The reply has at least this length. */
  readonly replyBytes: number;
}

type Prepare = (client: CountingClient, tag: string, limits: StepLimits) => Promise<LargeStep>;

/** The steps leave a tenth of the limit for keys and headers. */
const SHARE = 0.9;
const JOB_BYTES = 1200;
const JOBS_PER_COMMAND = 1000;
/** What Laravel's script does with the delayed jobs that are due. */
const MOVE_JOBS = `local jobs = redis.call('zrangebyscore', KEYS[1], '-inf', '+inf')
  redis.call('zremrangebyrank', KEYS[1], 0, #jobs - 1)
  for i = 1, #jobs, 100 do redis.call('rpush', KEYS[2], unpack(jobs, i, math.min(i + 99, #jobs))) end
  return jobs`;

const valuesOf = (count: number, bytes: number): Uint8Array[] =>
  Array.from({ length: count }, () => randomBytes(bytes));

export const LARGE_STEPS: Readonly<Record<string, Prepare>> = {
  "SET of one value": async (_client, tag, { bulkBytesMax }) => ({
    bytes: bulkBytesMax,
    request: command("SET", `{${tag}}value`, randomBytes(bulkBytesMax)),
    replyBytes: 1,
  }),
  "MSET of 20 kB values": async (_client, tag, { stepBytesMax }) => {
    const values = valuesOf(Math.floor((SHARE * stepBytesMax) / 20_000), 20_000);
    const request = commandOf(["MSET", ...values.flatMap((value, i) => [`{${tag}}page:${i}`, value])]);
    return { bytes: request.length, request, replyBytes: 1 };
  },
  "transaction of 1 kB jobs": async (_client, tag, { stepBytesMax }) => {
    const jobs = valuesOf(Math.floor((SHARE * stepBytesMax) / JOB_BYTES), 1000);
    const adds = jobs.map((job, i) => command("HSET", `{${tag}}job:${i}`, "data", job));
    const request = concatBytes([command("MULTI"), ...adds, command("EXEC")]);
    return { bytes: request.length, request, replyBytes: jobs.length * "+QUEUED\r\n:1\r\n".length };
  },
  "script that moves and returns jobs": async (client, tag, { stepBytesMax }) => {
    const commands = Math.floor((SHARE * stepBytesMax) / (2 * JOB_BYTES * JOBS_PER_COMMAND));
    for (let i = 0; i < commands; i++) {
      const members = valuesOf(JOBS_PER_COMMAND, JOB_BYTES).flatMap((job) => [`${i}`, job]);
      await client.ask(commandOf(["ZADD", `{${tag}}delayed`, ...members]));
    }
    const replyBytes = commands * JOBS_PER_COMMAND * JOB_BYTES;
    const request = command("EVAL", MOVE_JOBS, "2", `{${tag}}delayed`, `{${tag}}due`);
    return { bytes: 2 * replyBytes, request, replyBytes };
  },
};
