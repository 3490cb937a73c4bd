/** Leaderless keyspaces on three nodes, through every interface. */
import { expect, test } from "bun:test";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { RedisClient } from "bun";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { codeOf } from "../support/outcome.ts";

const REPL = fileURLToPath(new URL("../../src/bin/repl.ts", import.meta.url));

test("any node takes reads and writes, through every interface", async () => {
  await withCluster({ shards: 4 }, async (cluster) => {
    const client = await cluster.connect();
    await client.createKeyspace("sessions", { mode: "quorum" });
    const sessions = await client.keyspace("sessions");
    expect(await sessions.put("a", "1")).toBe(true);
    expect(await sessions.getText("a")).toBe("1");
    expect(await sessions.getText("a", { consistency: "all" })).toBe("1");
    expect(await sessions.put("a", "2", { consistency: "all", ttlMs: 60_000 })).toBe(true);
    expect(await sessions.ttl("a")).toBeGreaterThan(50_000);
    expect(await sessions.delete("a")).toBe(true);
    expect(await sessions.exists("a", { consistency: 2 })).toBe(false);
    await sessions.putMany(Array.from({ length: 50 }, (_, i) => [`k${i + 10}`, `v${i}`]));
    const keys: string[] = [];
    for await (const { key } of sessions.scan({ prefix: "k1" })) keys.push(fromUtf8(key));
    expect(keys).toEqual(Array.from({ length: 10 }, (_, i) => `k${i + 10}`));
    // The default keyspace has nothing of it, and refuses what only a leaderless one understands.
    expect(await client.get("k10")).toBeUndefined();
    expect(await codeOf(client.put("a", "1", { consistency: "one" }))).toBe("BAD_REQUEST notDone");
    expect(await codeOf(sessions.increment("n"))).toBe("BAD_REQUEST notDone");
    expect(await codeOf(sessions.compareAndSet("k10", "v0", "v"))).toBe("BAD_REQUEST notDone");
    // Hints and the index of deletions have longer engine keys than records.
    await cluster.node("n3").kill();
    const longest = "k".repeat(KEY_BYTES_MAX);
    expect(await sessions.put(longest, "v", { ttlMs: 60_000 })).toBe(true);
    expect(await sessions.delete(longest)).toBe(true);
  });
});

test("concurrent values and counters", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    const client = await cluster.connect();
    await client.createKeyspace("carts", { mode: "quorum", conflicts: "siblings" });
    await client.createKeyspace("likes", { mode: "quorum", conflicts: "counter" });
    const carts = await client.keyspace("carts");
    const missing = await carts.getSiblings("ada");
    expect(missing.values).toEqual([]);
    await carts.put("ada", "apple");
    expect(await carts.delete("ada", { context: missing.context })).toBe(false);
    await carts.put("ada", "pear");
    const { context, values } = await carts.getSiblings("ada");
    expect(values.map(fromUtf8)).toEqual(["apple", "pear"]);
    await carts.put("ada", "apple, pear", { context });
    expect((await carts.getSiblings("ada")).values).toEqual([utf8("apple, pear")]);
    const redis = new RedisClient(`redis://${cluster.addresses()[1]}`);
    await redis.send("SELECT", ["carts"]);
    expect(await redis.mget("ada", "none")).toEqual(["apple, pear", null]);
    expect(await redis.send("MEMORY", ["USAGE", "ada"])).toBe(14);
    redis.close();
    expect(await carts.delete("ada")).toBe(true);
    expect(await carts.get("ada")).toBeUndefined();
    const likes = await client.keyspace("likes");
    await Promise.all(Array.from({ length: 40 }, () => likes.increment("post")));
    expect(await likes.getText("post", { consistency: "all" })).toBe("40");
  });
});

test("the command line, the prompt and Redis clients use leaderless keyspaces like others", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    const addresses = cluster.addresses();
    const run = async (...args: string[]) => {
      const { code, errors, output } = await cli(addresses, ...args);
      return { code, text: (output + errors).trim() };
    };
    const create = ["keyspace", "create", "sessions", "--mode", "quorum", "--read", "all", "--sloppy"];
    expect((await run(...create)).text).toContain("quorum: read all, write quorum, lww, sloppy");
    await run("keyspace", "create", "likes", "--mode", "quorum", "--conflicts", "counter");

    const redis = new RedisClient(`redis://${addresses[1]}`);
    await redis.send("SELECT", ["sessions"]);
    expect(await redis.send("SET", ["ada", "1", "EX", "100"])).toBe("OK");
    expect(await redis.send("MSET", ["b", "2", "c", "3"])).toBe("OK");
    expect(await redis.mget("ada", "b", "none")).toEqual(["1", "2", null]);
    expect(await redis.ttl("ada")).toBeGreaterThan(90);
    expect(await redis.del("b", "none")).toBe(1);
    expect(await redis.exists("b")).toBe(false);
    expect((await redis.send("SCAN", ["0"]))[1].sort()).toEqual(["ada", "c"]);
    for (const refused of [
      ["INCR", "ada"],
      ["SET", "ada", "2", "NX"],
      ["APPEND", "ada", "2"],
      ["RENAME", "ada", "a"],
      ["SUNION", "ada", "a"],
    ]) {
      await expect(redis.send(refused[0]!, refused.slice(1))).rejects.toThrow(/mode raft|no leader/);
    }
    await redis.send("SELECT", ["likes"]);
    expect(await redis.incr("post")).toBe(1);
    expect(await redis.send("DECRBY", ["post", "3"])).toBe(-2);
    await expect(redis.set("post", "1")).rejects.toThrow("counters");
    redis.close();

    expect((await run("--keyspace", "sessions", "get", "ada", "--consistency", "all")).text).toBe('"1"');
    expect((await run("--keyspace", "likes", "incr", "post", "2")).text).toBe("(integer) 0");
    const prompt = new CommandProcess([process.execPath, REPL, "--addr", addresses[2]!], tmpdir());
    prompt.process.stdin.write("use sessions\nput ada prompted --consistency all\nget ada --consistency 2\n");
    prompt.process.stdin.end();
    expect(await prompt.exitCode()).toBe(0);
    expect(prompt.out).toContain("prompted");
  });
});
