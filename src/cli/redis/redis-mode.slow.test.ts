/** The prompt's Redis mode beside redis-cli, and the hints outside of that mode. */
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { COMMAND_SAMPLES } from "../../../test/generated/command-samples.ts";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { connect } from "../../client/client.ts";
import { ALL_COMMANDS } from "../prompt-commands.ts";
import { quote, quoteIfNeeded } from "../quoting.ts";
import { Repl, type ReplParts } from "../repl.ts";
import { isRedisCommand, nameOf } from "./command-names.ts";
import { MODE_HINT } from "./redis-mode.ts";

const REDIS_CLI = Bun.which("redis-cli");
const { node, port } = (await startMemoryNodes(1, { shards: 2, groups: 2 }))[0]!;
const address = `127.0.0.1:${port}`;
const client = await connect(address);
afterAll(async () => {
  client.close();
  await node.stop();
});

const SCRIPT = String.raw`flushall
set k v
ttl k
exists k
PING hello
set k --x
get k
scan 0
mset a 1 b 2
del a b
incr k 5
set "caf\xc3\xa9" "caf\xc3\xa9\n\x00\xff"
get "caf\xc3\xa9"
set k 'a\\b'
get k
rpush list -- --yes 3 4 5 6 7 8 9 10 11
lrange list 0 -1
get list
lrange none 0 -1
mget k none k
hset h a 1
hgetall h
hgetall none
zadd z 1.5 a 2 b
zrange z 0 -1 withscores
zscore z b
xadd s 1-1 f v
xread streams s 0
3 incr n
2 lpop k
eval "return {1, {}, {'a', {false}}, redis.status_reply('fine')}" 0
topology
redis get k
timing
get
exec
multi
set k --ttl
lpop k
hgetall h
exec
info modules
select 1
hset h a 1
hgetall h
reset
hgetall h
auth nobody wrong
`;

async function outputOf(command: readonly string[]): Promise<string> {
  const child = Bun.spawn([...command], { stdin: Buffer.from(SCRIPT), stderr: "inherit" });
  return Buffer.from(await new Response(child.stdout).arrayBuffer()).toString("latin1");
}

/** Runs the lines at a prompt on a terminal, and returns what they print. */
async function said(lines: readonly string[], parts: Partial<ReplParts> = {}): Promise<string[]> {
  const printed: string[] = [];
  const print = (text: string): void => void printed.push(text);
  const repl = new Repl({
    address,
    look: { tables: true, colors: false },
    nowMs: () => 0,
    connect: (login) => connect(address, login),
    print,
    printError: print,
    ask: async () => "y",
    ...parts,
  });
  for (const line of lines) await repl.run(line);
  repl.close();
  return printed;
}

test.skipIf(REDIS_CLI === null)("repl --redis writes to a pipe what redis-cli writes", async () => {
  const repl = [process.execPath, join(import.meta.dir, "../../bin/flotilla.ts"), "repl", "--redis"];
  expect(await outputOf([...repl, "--addr", address])).toBe(await outputOf([REDIS_CLI!, "-p", `${port}`]));
});

test.skipIf(REDIS_CLI === null)("after :set redis, a terminal shows what redis-cli shows", async () => {
  const ask = (): never => expect.unreachable("redis-cli asks no question");
  const printed = await said([":set redis", ...SCRIPT.split("\n")], { ask });
  const expected = await outputOf([REDIS_CLI!, "-p", `${port}`, "--no-raw"]);
  expect(`${printed.join("\n")}\n`).toBe(expected.replaceAll("\r", ""));
});

test("the mode can be left, has Redis' help, and keeps control characters off the terminal", async () => {
  await client.command(["HSET", "mode", "a", "1"]);
  expect(
    await said(["exists mode", "hgetall mode", ":set noredis", "exists mode --stale", "hgetall mode"], {
      isRedisMode: true,
    }),
  ).toEqual(["(integer) 1", '1) "a"\n2) "1"', "true", '1# "a" => "1"']);
  const [help, error, invalid] = await said(["help ttl", '"\\x1b[2J"', 'get "open'], { isRedisMode: true });
  expect(help).toBe((await said(["help redis ttl"]))[0]!);
  expect(error).toStartWith("(error) ERR unknown command");
  expect(error).not.toContain("\x1b");
  expect(invalid).toContain("Invalid argument(s)");
});

test("each command that both tables have gets the hint, or prints what Redis prints", async () => {
  const onlyInFlotilla = ["put", "delete", "cas", "status", "quit"];
  const shared = ALL_COMMANDS.flatMap(({ name, alias }) => [name, alias ?? ""]).filter(
    (name) => isRedisCommand(name) && !onlyInFlotilla.includes(name),
  );
  const samples = COMMAND_SAMPLES.map((sample) =>
    sample.args({ keys: ["a", "b"], prefix: "p", channel: "c" }),
  );
  const lines = [
    ...samples
      .filter((args) => shared.includes(nameOf(args)))
      .map((args) => args.map(quoteIfNeeded).join(" ")),
    ...shared.flatMap((name) => [`${name} a`, `${name} 0`, `${name.toUpperCase()} a 7`, `${name} a --x`]),
    "set a 'x\\\\y'",
    "rpush l -- x",
  ];
  for (const line of lines) {
    const outcomeOf = async (isRedisMode: boolean): Promise<string[]> => {
      await client.command(["FLUSHDB"]);
      await client.command(["MSET", "a", 1, "b", 2]);
      const printed = await said([line], { isRedisMode });
      return [
        ...printed.filter((text) => !text.startsWith("(this guards")),
        quote((await client.get("a")) ?? Uint8Array.of()),
      ];
    };
    const [own, inRedis] = [await outcomeOf(false), await outcomeOf(true)];
    const isValid = inRedis.length > 1 && !inRedis[0]!.startsWith("(error)");
    if (isValid && own[0] !== MODE_HINT) expect({ line, own }).toEqual({ line, own: inRedis });
  }
});

test("the hint needs a terminal, and spares lines that are clearly meant for one side", async () => {
  const lines = [
    "get a",
    "set a 1 ex 9",
    "scan user:",
    "del a b --yes",
    "redis ttl a",
    "hgetall h",
    "2 incr n",
    "flushdb --yes",
    "version",
  ];
  expect(await said(lines)).not.toContain(MODE_HINT);
  expect(await said(["ttl a"])).toContain(MODE_HINT);
  expect(await said(["ttl a"], { ask: undefined })).not.toContain(MODE_HINT);
  expect(await said([":set nohints", "ttl a"])).not.toContain(MODE_HINT);
});
