import { expect, test } from "bun:test";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { COMMANDS } from "../commands/command-table.ts";

const start = serverPerTest();
const parse = (text: string): string[][] => text.split("; ").map((command) => command.split(" "));

/** The commands that neither the leader nor the client's node can run as a part of a block. */
const REFUSED =
  `acl|deluser acl|setuser auth client|caching client|reply client|tracking cluster|countkeysinslot cluster|getkeysinslot
  flushall function|delete function|flush function|load function|restore hello monitor psubscribe psync punsubscribe readonly readwrite save
  script|flush shutdown ssubscribe subscribe sunsubscribe swapdb sync unsubscribe`.split(/\s+/);
/** Their replies depend on earlier calls, the time or the process. */
const VARIES =
  /^(acl\|genpass|client\|(info|list)|cluster\|nodes|memory\|.*|latency\|histogram|slowlog\|.*|status|sentinel\|.*)$/;

test("each command of the client's node is refused in MULTI, or replies as it does outside", async () => {
  using client = await RespClient.connect((await start()).port);
  const refused: string[] = [];
  const leaves = COMMANDS.flatMap((one) =>
    one.subcommands.size > 0 ? [...one.subcommands.values()] : [one],
  );
  for (const { name, arity, isTransactional, row } of leaves) {
    if (isTransactional || row.runsInTransaction) continue;
    const words = name.split("|");
    while (words.length < Math.abs(arity)) words.push("0");
    const replies = await client.pipeline([["MULTI"], ["ECHO", "a"], words, ["ECHO", "b"], ["EXEC"]]);
    if (replies[2] !== "+QUEUED") {
      expect(replies[2]).toBe("-ERR Command not allowed inside a transaction");
      refused.push(name);
      continue;
    }
    const outside = await client.call(...words);
    const [before, after] = ["*3\r\n$1\r\na\r\n", "\r\n$1\r\nb"];
    if (VARIES.test(name)) {
      expect(replies[4], name).toStartWith(before + outside[0]);
      expect(replies[4], name).toEndWith(after);
    } else expect(replies[4], name).toBe(before + outside + after);
  }
  expect(refused.sort()).toEqual(REFUSED);
});

test.each([2, 3])("local replies stand in place between those of the leader (RESP%i)", async (version) => {
  using client = await RespClient.connect((await start()).port);
  await client.call("HELLO", String(version));
  const block = parse(
    "CLIENT SETNAME app; HSET h f \r\n*1; HGETALL h; CLIENT GETNAME; GET none; INCR h; CONFIG GET maxmemory; SADD s a; SMEMBERS s; " +
      "ZADD z 1.5 m; ZPOPMIN z; CLIENT NO-TOUCH maybe; LPOP none 1; DEL h s; COMMAND COUNT",
  );
  const replies = await client.pipeline([["MULTI"], ...block, ["EXEC"], ["CLIENT", "GETNAME"]]);
  const outside = await client.pipeline(block);
  expect(replies.slice(-2)).toEqual([[`*${block.length}`, ...outside].join("\r\n"), "$3\r\napp"]);
});

test("local commands do not run if the transaction does not", async () => {
  using client = await RespClient.connect((await start()).port);
  for (const [commands, reply] of [
    ["WATCH k; SET k 1; MULTI; CLIENT SETNAME app; EXEC", /^\*-1/],
    ["MULTI; CLIENT SETNAME app; NONSENSE; EXEC", /^-EXECABORT/],
    ["MULTI; CLIENT SETNAME app; SET k 1; NONSENSE; EXEC", /^-EXECABORT/],
    ["MULTI; CLIENT SETNAME app; DISCARD", /^\+OK/],
  ] as const) {
    expect((await client.pipeline(parse(commands))).at(-1)).toMatch(reply);
    expect(await client.call("CLIENT", "GETNAME")).toBe("$-1");
  }
});

test("a block of local commands needs no leader, and honors CLIENT REPLY", async () => {
  const { port, handler } = await start();
  using client = await RespClient.connect(port);
  handler.held = [];
  client.raw.write("CLIENT REPLY OFF\r\nMULTI\r\nCLIENT SETNAME app\r\nEXEC\r\n");
  const replies = await client.pipeline(parse("CLIENT REPLY ON; MULTI; CLIENT GETNAME; EXEC"));
  expect(replies).toEqual(["+OK", "+OK", "+QUEUED", "*1\r\n$3\r\napp"]);
});

test("a local command needs its permission at EXEC", async () => {
  const { port } = await start();
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  await admin.call("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all");
  await client.pipeline(parse("AUTH app x; MULTI; SET k 1; CONFIG GET maxmemory"));
  await admin.call("ACL", "SETUSER", "app", "-config");
  expect(await client.call("EXEC")).toStartWith("*2\r\n+OK\r\n-NOPERM");
});

test("the local replies of a block count toward the limit of gathered bytes", async () => {
  using client = await RespClient.connect(
    (await start({ replyBytesPause: 1000, gatherBytesMax: 2000 })).port,
  );
  for (let i = 0; i < 2; i++) {
    const replies = await client.pipeline(parse("MULTI; COMMAND DOCS; CLIENT GETNAME; EXEC"));
    expect(replies[3]).toBe(
      "*2\r\n-ERR the replies of this connection would be larger than 2000 bytes\r\n$-1",
    );
  }
});
