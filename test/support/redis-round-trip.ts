/** For tests that move data from a Redis server into a cluster and back. */
import { detach } from "../../src/migration/import/follow/follow.ts";
import type { TestCluster } from "./cluster.ts";
import { type Peer, run } from "./server/redis-peers.ts";
import { RespClient } from "./server/resp-client.ts";
import { testJob } from "./test-job.ts";

/** Also ends an unfinished import, which makes the cluster read-only. */
export async function empty(cluster: TestCluster): Promise<void> {
  await detach(testJob(), await cluster.connect());
  using client = await RespClient.connect(cluster.nodes[0]!.port);
  await run(client, [["FLUSHALL"], ["FUNCTION", "FLUSH"]]);
}

/** `DEBUG DIGEST` of the data of `everyEncoding`, and what the digest omits: the state of streams. */
export async function fingerprintOf({ client }: Peer): Promise<string[]> {
  const replies = await run(client, [
    ["DEBUG", "DIGEST"],
    ...["stream:empty", "stream:small", "stream:large"].flatMap((key) => [
      ["XINFO", "STREAM", key, "FULL", "COUNT", "5"],
    ]),
  ]);
  return [replies[0]!, ...replies.slice(1).map(portablePart)];
}

/** The fields of XINFO that all versions have, and that do not depend on the encoding. */
function portablePart(info: string): string {
  const fields =
    /\n(length|last-generated-id|name|last-delivered-id|pel-count|seen-time)\r\n(?:\$\d+\r\n)?(.*)/g;
  const pending = /\n\d+-\d+\r\n\$\d+\r\n\w+\r\n:\d+\r\n:\d+/g;
  return [...info.match(fields)!, ...(info.match(pending) ?? [])].join();
}
