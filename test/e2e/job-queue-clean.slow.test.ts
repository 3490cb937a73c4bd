/** BullMQ's `clean` is one script that deletes the undeclared keys of up to 10,000 jobs. */
import { expect, test } from "bun:test";
import { Queue } from "bullmq";
import { withCluster } from "../support/cluster.ts";
import { rounds } from "../support/rounds.ts";
import { RespClient } from "../support/server/resp-client.ts";

const JOBS = rounds(2500, 10_000);
/** No limit ends the script on a busy machine. */
const TIMEOUT_MS = 120_000;
const FLAGS = ["--request-timeout-ms", String(TIMEOUT_MS), "--script-cpu-ms", "60000"];

test(`BullMQ cleans ${JOBS} jobs whose keys are spread over four groups`, () =>
  withCluster({ nodes: 1, shards: 4, flags: FLAGS }, async ({ nodes }) => {
    const { port } = nodes[0]!;
    const queue = new Queue("old", { connection: { host: "127.0.0.1", port } });
    try {
      const jobs = await queue.addBulk(
        Array.from({ length: JOBS }, (_, n) => ({ name: "job", data: { n } })),
      );
      const cleaned = await queue.clean(0, JOBS, "wait");
      expect(cleaned.toSorted()).toEqual(jobs.map(({ id }) => id!).sort());
      expect(await queue.count()).toBe(0);
    } finally {
      await queue.close();
    }
    using client = await RespClient.connect(port);
    expect(await client.call("KEYS", "bull:old:[0-9]*")).toBe("*0");
  }));
