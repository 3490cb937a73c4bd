/** Waits for the states of servers in which a measurement begins or ends. */
import { Option } from "commander";
import type { Client } from "../../src/client/client.ts";
import { eventually } from "../../test/support/eventually.ts";
import type { Nodes } from "./nodes.ts";
import { positive } from "./options.ts";
import { tell } from "./output.ts";
import type { Servers } from "./servers.ts";
import { corePercentDuring } from "./usage.ts";

/** Like `eventually`, for conditions that take long on much data and cost the servers CPU time to check. */
export function patiently<Result>(
  what: string,
  condition: () => Promise<Result | undefined | false>,
): Promise<Result> {
  return eventually(what, condition, { deadlineMs: 3_600_000, intervalMs: 100 });
}

/** Waits until no replica moves, and every shard has three voters among the running nodes. */
export async function untilReplicated(nodes: Nodes): Promise<void> {
  const running = nodes.processes.filter(({ isRunning }) => isRunning).map(({ id }) => id);
  using client = await nodes.connect();
  await patiently("every shard has three voters", async () => {
    const status = await client.status();
    const led = status.nodes
      .flatMap((node) => node.status?.shards ?? [])
      .filter(({ role }) => role === "leader");
    const complete = led
      .filter(({ shard, learners, outgoing }) => shard >= 0 && learners.length + outgoing.length === 0)
      .filter(({ voters }) => voters.filter((id) => running.includes(id)).length === 3);
    return status.moves.length === 0 && complete.length === status.shards.length;
  });
}

/** Waits until all replicas have the entries of their leaders. No client may write meanwhile. */
export async function untilCaughtUp(client: Client): Promise<void> {
  await patiently("all replicas have caught up", async () => {
    const { shards } = await client.status();
    return shards.every(({ leader, lag }) => leader !== null && lag.every(({ entries }) => entries === 0));
  });
}

/** After the default time, idle groups are quiescent, and the garbage of the start is collected. */
export function settleOption(): Option {
  const description = "how long the leaders must stay in place before the measurement";
  return new Option("--settle-seconds <n>", description).argParser(positive).default(15);
}

/** A new cluster moves a few leaders a second. Waits until none has moved for `seconds`. */
export async function untilBalanced(nodes: Nodes, seconds: number): Promise<void> {
  using client = await nodes.connect({ requestTimeoutMs: 60_000 });
  const leaders = async (): Promise<string> =>
    (await client.status()).shards.map(({ leader }) => leader).join();
  await patiently(
    "the leaders are balanced",
    async () => (await leaders()) === (await Bun.sleep(seconds * 1000).then(leaders)),
  );
}

export async function untilCompacted({ processes }: Pick<Servers, "processes">): Promise<void> {
  tell("waiting for compactions");
  await patiently(
    "the servers are idle",
    async () => (await corePercentDuring(processes, Bun.sleep(2000))) < 5,
  );
}
