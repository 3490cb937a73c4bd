/**
 * `CLUSTERDOWN` promises that nothing was done, so a write that reached only some of its shards must not
 * reply with it.
 */
import { expect, test } from "bun:test";
import { RedisClient } from "bun";
import { FIXED_LIMITS, STEP_MIB_MIN } from "../../protocol/step-limits.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";

const flags = `--replicas 1 --request-timeout-ms 2000 --redis-outage errors --step-mib ${STEP_MIB_MIN}`.split(
  " ",
);

test("a write to an available and an unavailable group does nothing, unless it is divided for its size", () =>
  withCluster({ nodes: 3, flags }, async (cluster) => {
    const { shards } = await cluster.untilServing();
    const keys = keyOfEachShard(shards.length, "k");
    const leaderOf = (key: string) => shards[keys.indexOf(key)]!.leader!;
    const up = keys[0]!;
    const down = keys.find((key) => leaderOf(key) !== leaderOf(up))!;
    const send = async (name: string, ...args: string[]): Promise<string> => {
      const redis = new RedisClient(`redis://${cluster.node(leaderOf(up)).address}`);
      const reply = await redis.send(name, args).catch((error) => error.message);
      redis.close();
      return String(reply);
    };
    await cluster.node(leaderOf(down)).kill();
    await eventually("the shard is down", async () => /^CLUSTERDOWN/.test(await send("DEL", down)), {
      intervalMs: 200,
    });

    const atomic = await Promise.all([
      send("MSET", up, "1", down, "1"),
      send("MGET", up, down),
      send("DEL", down, down),
      send("UNLINK", up, down),
      send("FLUSHDB"),
    ]);
    for (const reply of atomic) expect(reply).toStartWith("CLUSTERDOWN");
    expect(await send("GET", up)).toBe("null");

    const partial = /^TIMEOUT the command may have been applied in part: /;
    const tooMany = Array<string>(FIXED_LIMITS.mutationsMax).fill(up);
    expect(await send("SET", up, "1")).toBe("OK");
    expect(await send("DEL", up, down, ...tooMany)).toMatch(partial);
    expect(await send("GET", up)).toBe("null");
  }));
