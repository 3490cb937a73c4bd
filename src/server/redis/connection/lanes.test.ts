/** The queue of a connection without a node, for situations that the simulator rarely reaches. */
import { expect, test } from "bun:test";
import { utf8 } from "../../../lib/bytes.ts";
import { seededRandom } from "../../../lib/prng.ts";
import type { ReadWindow } from "../../../net/read-window.ts";
import { GroupMap } from "../cluster/group-map.ts";
import { findCommand } from "../commands/command-table.ts";
import type { Client } from "./client.ts";
import { PendingCommand } from "./pending-command.ts";
import { callOf, PLAIN_CALL } from "./requests.ts";
import { Scheduler } from "./scheduler.ts";

/** Of four shards, the key `b` is in shard 0, `c` in shard 1 and `a` in shard 3. */
function connect() {
  const cluster = { groups: new GroupMap(4, [0, 2]), groupsOf: () => cluster.groups };
  const server = { cluster, access: { isOpen: true }, random: seededRandom(1) };
  const client = { server, patience: {} } as unknown as Client;
  const window = { isFull: false, add() {}, remove() {} } as unknown as ReadWindow;
  const events: string[] = [];
  const scheduler = new Scheduler(client, window, {
    publish: () => events.push("published"),
    holds: () => false,
    holdsMessages: false,
    skip: ({ command }) => events.push(`${command.name} skipped`),
  });
  const enqueue = (text: string): PendingCommand => {
    const args = text.split(" ").map((word) => utf8(word));
    const pending = new PendingCommand(findCommand(args[0]!)!, args);
    if (!pending.isPublish) pending.plan = "native";
    scheduler.enqueue(pending);
    return pending;
  };
  const take = () => (scheduler.mayTake ? scheduler.take(false).flatMap(({ commands }) => commands) : []);
  return { client, cluster, scheduler, events, enqueue, take };
}

test("a read waits for the read in flight in its group, but not for another group", () => {
  const { enqueue, take } = connect();
  enqueue("get b");
  expect(take()).toHaveLength(1);
  enqueue("get b");
  const other = enqueue("get a");
  expect(take()).toEqual([other]);
});

test("a read waits for a read across groups", () => {
  const { enqueue, take } = connect();
  enqueue("mget a b").plan = "doubleRead";
  expect(take()).toHaveLength(1);
  enqueue("get a");
  expect(take()).toEqual([]);
});

test("after a split, a write waits for the batch that was sent with the earlier lanes", () => {
  const { cluster, scheduler, enqueue, take } = connect();
  const first = enqueue("set a 1");
  expect(take()).toEqual([first]);
  cluster.groups = new GroupMap(4, [0, 1, 2]);
  enqueue("set c 1");
  take();
  const second = enqueue("set a 2");
  expect(take()).toEqual([]);
  scheduler.replied(first, "succeeded");
  expect(take()).toContain(second);
});

test("a message behind a write that meets an outage is not published", () => {
  const { scheduler, events, enqueue, take } = connect();
  const write = enqueue("set a 1");
  enqueue("publish channel a");
  take();
  scheduler.replied(write, "outage");
  expect(events).toEqual(["publish skipped"]);
});

test("a query of several steps may pause", () => {
  const { client, enqueue, take } = connect();
  enqueue("get a");
  enqueue("get a");
  const { pipeline } = callOf(client, take(), PLAIN_CALL);
  expect([pipeline?.steps.length, pipeline?.cursor]).toEqual([2, 0]);
});
