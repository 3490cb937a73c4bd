import { expect, test } from "bun:test";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";

test.each([
  ["SENTINEL GET-MASTER-ADDR-BY-NAME m", "192.0.2.1:5", 1],
  ["CLUSTER SLOTS", "192.0.2.1:5", 1],
  ["CLUSTER SLOTS", "127.0.0.1:5", 0],
  ["GET k", "192.0.2.1:5", 0],
])(
  "a node that advertises a loopback address answers %s from %s with %d warnings",
  async (command, remote, count) => {
    const { node, server, port, log } = (
      await startMemoryNodes(1, { preset: "cluster", allowAnonymous: true })
    )[0]!;
    await using _ = { [Symbol.asyncDispose]: () => node.stop() };
    // Only the name of the client's address changes.
    const listener = server as unknown as { opened(connection: object): void };
    const opened = listener.opened.bind(listener);
    listener.opened = (connection) => opened(Object.assign(connection, { remote }));
    using client = await RespClient.connect(port);
    await client.pipeline([command.split(" "), command.split(" ")]);
    expect(log.lines.filter((line) => line.includes("--advertise"))).toHaveLength(count);
  },
);
