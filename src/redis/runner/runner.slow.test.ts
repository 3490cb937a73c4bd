/** Commands that the leader of a shard runs: those of transactions and scripts. */
import { expect, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { decodeResult, encodePipeline } from "../../../protocol/client/call-codec.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { sendCommands } from "../../../test/support/server/random/compare.ts";
import { RawClient } from "../../../test/support/server/raw-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { NAMED_COMMANDS } from "../../server/redis/commands/command-table.ts";

const start = serverPerTest();

test("every command can be sent in a transaction and from a script, or is refused", async () => {
  const client = await RawClient.connect((await start()).port);
  const script = "return redis.pcall(unpack(ARGV))";
  for (const { name } of NAMED_COMMANDS) {
    if (name === "quit") continue;
    for (let count = 0; count <= 4; count++) {
      const command = [...name.split("|"), ...Array<string>(count).fill("1")];
      const replies = await sendCommands(client, [
        ["MULTI"],
        command,
        ["EXEC"],
        ["RESET"],
        ["EVAL", script, "0", ...command],
        ["PING"],
      ]);
      expect([command, replies.at(-1)]).toEqual([command, "+PONG\r\n"]);
    }
  }
  client.close();
});

test("a command of a later version is refused, and the others of its transaction do nothing", async () => {
  const block = { watched: [], commands: ["incr", "notyet"].map((name) => [utf8(name), utf8("k")]) };
  const commands = encodePipeline(new ByteWriter(), { database: "0", scripts: [], steps: [block] });
  const { handler } = await start();
  const call = { kind: "call", key: utf8("k"), stamp: NO_SESSION, commands, protocolVersion: 2 } as const;
  const { value } = await handler.send(call, "value");
  expect(fromUtf8(decodeResult(value!).replies[0]!)).toMatch(/^-.*does not know a command/);
  expect((await handler.keys()).length).toBe(0);
});
