/** Commands that the leader of a shard runs: those of transactions and scripts. */
import { expect, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { appendCommand } from "../../../protocol/log/command-list.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { sendCommands } from "../../../test/support/server/random/compare.ts";
import { RawClient } from "../../../test/support/server/raw-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { utf8 } from "../../lib/bytes.ts";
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
  const commands = new ByteWriter();
  for (const name of ["incr", "notyet"]) appendCommand(commands, [utf8(name), utf8("k")]);
  const { handler } = await start();
  const call = {
    kind: "call",
    key: utf8("k"),
    stamp: NO_SESSION,
    isTransaction: true,
    protocolVersion: 2,
  } as const;
  const response = await handler.send({ ...call, commands: commands.copy() }, "error");
  expect(response).toMatchObject({ kind: "error", error: "UNSUPPORTED_VERSION" });
  expect((await handler.keys()).length).toBe(0);
});
