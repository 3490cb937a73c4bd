/** Redelivery in a cluster of processes that has users. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { HttpClient } from "../support/http-client.ts";
import { RespClient } from "../support/server/resp-client.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-secret-"));
const secretFile = join(directory, "secret");
writeFileSync(secretFile, "5eed".repeat(16));
afterAll(() => rmSync(directory, { recursive: true }));

test("a follower settles receipts, and the leader's metrics count them", () =>
  withCluster({ shards: 1, http: true, flags: ["--cluster-secret-file", secretFile] }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    const follower = cluster.others(leader)[0]!;
    // Through the follower, so that it knows the option when the command returns.
    using producer = await RespClient.connect(follower.port);
    expect(await producer.call("ACL", "SETUSER", "default", "on", "nopass", "~*", "&*", "+@all")).toBe("+OK");
    expect(await producer.call("ACL", "SETUSER", "worker", "on", ">a long password", "~jobs", "+brpop")).toBe(
      "+OK",
    );
    await producer.call("RPUSH", "jobs", "small", Buffer.alloc(VALUE_BYTES_MAX, "x"));
    const metrics = await HttpClient.connect(leader);
    const untilMetric = (line: string) =>
      eventually(line, async () => (await metrics.send("GET /metrics")).text.includes(`\n${line}\n`), {
        intervalMs: 200,
      });

    const worker = await RespClient.connect(follower.port);
    expect(await worker.call("AUTH", "worker", "a long password")).toBe("+OK");
    worker.raw.pause();
    worker.raw.write("BRPOP jobs 0\r\n");
    await untilMetric("flotilla_receipts_open 1");
    worker.raw.close();
    await untilMetric('flotilla_redelivery_returned_total{reason="client_left"} 1');

    const http = await HttpClient.connect(follower);
    expect((await http.command(["BLPOP", "jobs", "0"])).json).toEqual({ result: ["jobs", "small"] });
    await untilMetric("flotilla_receipts_open 0");
    expect(await producer.call("LLEN", "jobs")).toBe(":1");
  }));
