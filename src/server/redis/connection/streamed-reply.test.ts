import { afterEach, expect, test } from "bun:test";
import { pipelineOf } from "../../../../protocol/client/local-pipeline.ts";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { sendCommands } from "../../../../test/support/server/random/compare.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { damageBlocks, startOn } from "../../../../test/support/stopped-node.ts";

let nodes: MemoryNode[] = [];
afterEach(() => Promise.all(nodes.splice(0).map(({ node }) => node.stop())));

const ELEMENTS = Array.from({ length: 3000 }, (_, i) => `element ${i}`);
const WHOLE = `*${ELEMENTS.length}\r\n${ELEMENTS.map((text) => `$${text.length}\r\n${text}\r\n`).join("")}`;
const READ = ["LRANGE", "list", "0", "-1"];

/** Parts have 4 KiB, and the whole list exceeds the limit for a reply that is not streamed. */
async function start(count: number) {
  nodes = await startMemoryNodes(count, {
    server: { replyBytesPause: 16_384, gatherBytesMax: 32_768, stopMsMax: 200 },
  });
  const clients = await Promise.all(nodes.map(({ port }) => RawClient.connect(port)));
  await sendCommands(clients[0]!, [["RPUSH", "list", ...ELEMENTS]]);
  return clients;
}

/**
 * Runs `event` before the request for the third part. `losesCursor`: the leader does not know that request's
 * cursor.
 */
function interrupt(event: () => Promise<unknown>, losesCursor: boolean): void {
  const { handler } = nodes[0]!;
  const execute = handler.execute.bind(handler);
  let parts = 0;
  handler.execute = (request, ...rest) => {
    if (request.kind !== "query" || ++parts !== 3) return execute(request, ...rest);
    const pipeline = { ...pipelineOf(request), ...(losesCursor && { cursor: 1 }) };
    void event().then(() => execute({ ...request, pipeline } as typeof request, ...rest));
  };
}

test("long reads keep their place in a pipeline, through every node", async () => {
  for (const client of await start(3)) {
    const replies = await sendCommands(client, [
      READ,
      ["PING"],
      READ,
      ["RPUSH", "list", "x"],
      ["RPOP", "list"],
      READ,
    ]);
    expect(replies).toEqual([WHOLE, "+PONG\r\n", WHOLE, ":3001\r\n", "$1\r\nx\r\n", WHOLE]);
  }
});

test("a long read sees one state while other clients write", async () => {
  const [client] = await start(1);
  const other = await RawClient.connect(nodes[0]!.port);
  interrupt(
    () =>
      sendCommands(other, [
        ["LSET", "list", "2500", "x"],
        ["DEL", "list"],
      ]),
    false,
  );
  expect(await sendCommands(client!, [READ, ["EXISTS", "list"]])).toEqual([WHOLE, ":0\r\n"]);
});

test("a read that the leader has lost continues where it was", async () => {
  const [client] = await start(1);
  interrupt(async () => {}, true);
  expect(await sendCommands(client!, [READ])).toEqual([WHOLE]);
});

test.each([
  ["has another beginning", ["LSET", "list", "1", "element X"], "the repeated read has a different result"],
  ["fails", ["SET", "list", "text"], "the read failed with WRONGTYPE"],
])(
  "a lost read that now %s closes the connection, and the log names the cause",
  async (_what, write, cause) => {
    const [client] = await start(1);
    const other = await RawClient.connect(nodes[0]!.port);
    interrupt(() => sendCommands(other, [write]), true);
    await expect(sendCommands(client!, [READ])).rejects.toThrow("the connection ended");
    expect(nodes[0]!.log.lines.join("\n")).toContain(`a long reply was interrupted: ${cause}"`);
  },
);

test("damage is an error before a reply begins, and later closes the connection with a logged cause", async () => {
  await using node = await startOn();
  await node.client.command(["RPUSH", "list", ...ELEMENTS]);
  await node.flush();
  const damaged = node.fs.copy();
  damageBlocks(damaged, ({ value }) => Buffer.from(value).includes("element 2500"));
  await using restarted = await startOn(damaged, { server: { replyBytesPause: 16_384 } });
  const client = await RawClient.connect(restarted.port);
  const [early] = await sendCommands(client, [["LRANGE", "list", "2500", "-1"]]);
  expect(early).toStartWith("-ERR the request needs data that is damaged");
  await expect(sendCommands(client, [READ])).rejects.toThrow("the connection ended");
  expect(restarted.log.lines.join("\n")).toMatch(/a long reply was interrupted: .*data that is damaged/);
});

test("a transaction cannot pause, so its replies are limited", async () => {
  const [client] = await start(1);
  expect((await sendCommands(client!, [["MULTI"], READ, ["EXEC"]]))[2]).toStartWith(
    "-ERR the replies are larger",
  );
});
