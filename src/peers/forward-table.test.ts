import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { DEFAULT_SERVER_LIMITS } from "../net/limits.ts";
import { ForwardTable } from "./forward-table.ts";

test("a published message waits until the connection is lost, and delays no timeout behind it", () => {
  const node = nodeId("n2");
  const table = new ForwardTable(node, DEFAULT_SERVER_LIMITS);
  const failed: number[] = [];
  const sink = { reply: (id: number) => void failed.push(id) };
  const none = new Uint8Array(0);
  for (const [id, subject] of (["publish", "publishToShard", "channels"] as const).entries())
    table.add(
      table.nextId(),
      { kind: "redisClients", node, subject, name: none, content: none },
      sink,
      id,
      0,
    );
  table.expire(60_000);
  expect(failed).toEqual([2]);
  table.failAll("the connection was lost");
  expect(failed).toEqual([2, 0, 1]);
});
