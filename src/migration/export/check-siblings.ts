import { NO_COMMON_DEADLINE } from "../../../protocol/client/data-messages.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { INTEGER } from "../../client/answers.ts";
import type { Client } from "../../client/cluster-client.ts";
import type { Job } from "../job.ts";
import { keyRunnerOf } from "../key-runner.ts";
import { retrying, settled } from "../retries.ts";
import type { ExportedKey } from "./output.ts";

const REASON =
  "its siblings have different expiry times, or exceed 16 MiB; write the key again with its context";

/** Passes the keys on, and reports those whose siblings a client cannot read with their deadlines. */
export async function* checkSiblings(
  job: Job,
  client: Client,
  settings: Keyspace,
  pages: AsyncIterable<ExportedKey[]>,
): AsyncGenerator<ExportedKey[], void> {
  const runner = keyRunnerOf(client, settings);
  const check = async ({ key, keyspace }: ExportedKey): Promise<void> => {
    const request = { kind: "ttl", key, form: "common", consistency: "linearizable" } as const;
    const deadline = await retrying(job, () => runner.run(request, INTEGER, { slot: runner.slotOf(key) }));
    if (deadline === NO_COMMON_DEADLINE) job.omissions.add("altered", { keyspace, key }, REASON);
  };
  for await (const page of pages) {
    await settled(page.map(check));
    yield page;
  }
}
