/** Keyspace notifications: a client of one node learns what happens to the keys of the others. */
import { expect, test } from "bun:test";
import { createClient } from "redis";
import { withCluster } from "../support/cluster.ts";
import { entryTo } from "../support/entry-ports.ts";
import { eventually } from "../support/eventually.ts";

/** Commands, and the events that redis-server has for them, each as `key event`. */
const CASES: readonly (readonly [command: string, ...events: string[]])[] = [
  ["SET a 1", "a set"],
  ["DECRBY a 2", "a incrby"],
  ["INCRBYFLOAT a 1.5", "a incrbyfloat"],
  ["APPEND a x", "a append"],
  ["SETRANGE a 1 yy", "a setrange"],
  ["SETBIT b 3 1", "b setbit"],
  ["GETDEL b", "b del"],
  ["SET a 1 EX 100", "a set", "a expire"],
  ["SET a 2 KEEPTTL", "a set"],
  ["EXPIRE a 50 GT"],
  ["PERSIST a", "a persist"],
  ["SETNX a 3"],
  ["MSET a 1 c 2", "a set", "c set"],
  ["RENAME a d", "a rename_from", "d rename_to"],
  ["COPY d e", "e copy_to"],
  ["DEL e none", "e del"],
  ["PEXPIREAT d 1", "d del"],
  ["EVAL redis.call('set',KEYS[1],1)redis.call('incr',KEYS[1]) 1 f", "f set", "f incrby"],
];

test("clients that subscribe to keys hear of their changes on all nodes, and of keys that expire", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    await using entry = await entryTo(cluster.nodes);
    const [first, second] = entry.ports.map((port) => `redis://127.0.0.1:${port}/1`);
    const writer = await createClient({ url: second! }).connect();
    const subscriber = await createClient({ url: first! }).connect();
    try {
      await writer.set("early", "1", { expiration: { type: "PX", value: 2_000 } });
      const events: string[] = [];
      await subscriber.pSubscribe("__keyspace@1__:*", (event, channel) => {
        events.push(`${channel.slice("__keyspace@1__:".length)} ${event}`);
      });
      const expired: string[] = [];
      await subscriber.subscribe("__keyevent@1__:expired", (key) => expired.push(key));
      for (const [command] of CASES) await writer.sendCommand(command.split(" "));
      await writer.multi().set("late", "1").pExpire("late", 10).exec();
      const wanted = [...CASES.flatMap(([, ...found]) => found), "late set", "late expire"];
      await eventually("both keys have expired", () => expired.length === 2);
      expect(expired.sort()).toEqual(["early", "late"]);
      const isExpiry = (event: string) => event.endsWith(" expired");
      expect(events.filter((event) => !isExpiry(event))).toEqual(wanted);
      expect(events.filter(isExpiry).sort()).toEqual(["early expired", "late expired"]);
    } finally {
      writer.destroy();
      subscriber.destroy();
    }
  });
});
