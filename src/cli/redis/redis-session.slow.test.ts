/** The prompt's Redis commands that have a state on their connection, with real nodes. */
import { afterAll, expect, test } from "bun:test";
import { eventually } from "../../../test/support/eventually.ts";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { connect } from "../../client/client.ts";
import { Repl, type ReplParts } from "../repl.ts";
import { INFO_SECTIONS } from "./command-names.ts";

const nodes = await startMemoryNodes(1, { shards: 2, groups: 2 });
const addressOf = ({ port }: MemoryNode): string => `127.0.0.1:${port}`;
const client = await connect(addressOf(nodes[0]!));
const prompts: Repl[] = [];
afterAll(async () => {
  for (const closable of [client, ...prompts]) closable.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

function prompt(parts: Partial<ReplParts> = {}, address = addressOf(nodes[0]!)) {
  const said: string[] = [];
  const print = (text: string | Uint8Array): void => void said.push(Buffer.from(text).toString());
  const base = { address: "", look: { tables: false, colors: false }, nowMs: () => 0 };
  const repl = new Repl({
    ...base,
    connect: (login, other) => connect(other ?? address, login),
    print,
    printError: print,
    ...parts,
  });
  prompts.push(repl);
  /** Runs the lines, and returns what they printed. */
  const say = async (...lines: string[]): Promise<string> => {
    for (const line of lines) await repl.run(line);
    return said.splice(0).join("\n");
  };
  const hears = async (text: string): Promise<void> => {
    await eventually(text, () => said.join("\n").includes(text));
    said.length = 0;
  };
  return { repl, say, hears };
}

/** Ends the Redis connections of all prompts. */
const dropConnections = (): Promise<unknown> =>
  Promise.all(["normal", "pubsub"].map((type) => client.command(["CLIENT", "KILL", "TYPE", type])));

test("Redis' forms of Flotilla's commands work, and a line that is wrong in both gets the better error", async () => {
  const { say } = prompt();
  expect(await say("SET f v EX 100", "expire f 200", "exists f f", "2 incr f:n")).toBe(
    "OK\n(integer) 1\n(integer) 2\n(integer) 1\n(integer) 2",
  );
  expect(await client.ttl("f")).toBeGreaterThan(100_000);
  expect(await say("scan 0 match f:* count 1000")).toContain('"f:n"');
  expect(await say("info keyspace")).toStartWith("# Keyspace");
  expect(await say("get")).toContain("missing required argument 'key'");
  expect(await say("expire f 10x")).toContain("write it as 500ms");
  expect(await say("set f v ex soon")).toContain("not an integer");
  expect(await say("set f two words")).toContain("Put quotes around");
  expect(await say("info n1 n2")).toContain("too many arguments");
  expect(await say("watch")).toContain("only in a shell");
  expect(await say("ping hello")).toContain("type redis ping");
});

test("info knows every section of INFO", async () => {
  const sections = (await client.command<string>(["INFO", "everything"]))
    .toLowerCase()
    .match(/(?<=^# )\w+/gm)!;
  expect(INFO_SECTIONS).toEqual(expect.arrayContaining(sections));
});

test("only an empty scan points to the other meaning", async () => {
  const { say } = prompt();
  expect(await say("scan 0")).toMatch(/^\(no keys\)\n.*redis scan 0/);
  expect(await say("scan user:*")).toContain("type keys user:*");
  expect(await say("scan none")).toBe("(no keys)");
  expect(await say("put 17 v", "scan 17")).toBe('OK\n"17" "v"');
});

test("a transaction queues every line as a Redis command, also across groups", async () => {
  const { repl, say } = prompt();
  const [a, b] = keyPerShard(2, "t");
  expect([await say("multi"), repl.prompt]).toEqual(["OK", "(TX)> "]);
  expect(await say(`set ${a} 1`, `incr ${b}`, `exists ${a}`)).toBe("QUEUED\nQUEUED\nQUEUED");
  expect(await say("multi")).toContain("can not be nested");
  expect(await client.exists(a!)).toBe(false);
  expect([await say("exec"), repl.prompt]).toEqual(["1) OK\n2) (integer) 1\n3) (integer) 1", "> "]);
  expect(await say("multi", `del ${a}`, "discard", `get ${a}`)).toEndWith('OK\n"1"');
  await say("multi", `lpush ${a} x`);
  expect(await repl.run("exec")).toBe("failed");
});

test.each(['set "open', "use 1", "select 1", "auth x y", "delete --prefix x", "get"])(
  "%j aborts a transaction",
  async (line) => {
    const { repl, say } = prompt();
    expect(await say("multi", "set aborted 1", line, "set aborted 2", "exec")).toContain("EXECABORT");
    expect([await client.exists("aborted"), repl.prompt]).toEqual([false, "> "]);
  },
);

test("WATCH guards the transaction", async () => {
  const { say } = prompt();
  expect(await say("watch w", "put w 1", "multi", "set w 2", "exec", "get w")).toEndWith('(nil)\n"1"');
  expect(await say("watch w", "multi", "set w 2", "exec")).toEndWith("1) OK");
});

test.each([
  [["multi", "set lost 1"], ["set lost 2"]],
  [["watch lost"], ["multi", "set lost 2"]],
  [["watch lost"], ["watch other", "multi", "set lost 2"]],
  [["watch lost", "multi"], ["set lost 2"]],
  [["watch lost", "multi", "set lost 1"], []],
])("after %j and a lost connection, %j changes nothing", async (before, after) => {
  const { repl, say } = prompt();
  await say(...before);
  await dropConnections();
  await say(...after);
  expect(await repl.run("exec")).toBe("failed");
  expect(await client.exists("lost")).toBe(false);
  expect(await say("watch lost", "multi", "get lost", "exec")).toEndWith("QUEUED\n1) (nil)");
});

test("a cancelled command, or use, ends WATCH, and so the transaction fails", async () => {
  const { repl, say } = prompt();
  await say("watch c");
  const waiting = say("blpop c:list 0");
  repl.cancel();
  await waiting;
  expect([await say("multi", "set c 1"), repl.prompt]).toEqual([
    expect.stringContaining("WATCH"),
    "(TX aborted)> ",
  ]);
  expect(await say("discard", "watch c", "use default", "multi", "set c 1", "exec")).toContain("EXECABORT");
  expect(await client.exists("c")).toBe(false);
});

test("an open transaction fails at the end of the input", async () => {
  const { repl, say } = prompt({ asJson: true });
  expect(await say("multi", "set open 1")).toBe('{"result":"OK"}\n{"result":"QUEUED"}');
  expect(await repl.finish(true)).toBe("failed");
  expect(JSON.parse(await say())).toMatchObject({ error: { outcome: "notDone" } });
});

test("SELECT and use switch both kinds of commands, and settings outlast the connection", async () => {
  const { repl, say } = prompt();
  expect([await say("client setname me", "select 2", "put s 2"), repl.prompt]).toEqual([
    "OK\nOK\nOK",
    "/2> ",
  ]);
  expect(await say("select 99", "strlen s")).toMatch(/out of range.*\n\(integer\) 1$/);
  expect(await say("use 3", "strlen s", "client getname")).toEndWith('(integer) 0\n"me"');
  expect(await say("select 2", "get s", "select 0", "get s")).toBe('OK\n"2"\nOK\n(nil)');
  expect([await say("select 2", "multi", "reset", "client getname"), repl.prompt]).toEqual([
    "OK\nOK\nRESET\n(nil)",
    "> ",
  ]);
});

test.each([2, 3])("a subscriber in RESP%d prints messages until it stops", async (version) => {
  const { repl, say, hears } = prompt();
  await say(`hello ${version}`);
  expect(await say("hget none f")).toBe("(nil)");
  expect((await say("subscribe a b", "psubscribe p*")).match(/subscribe/g)).toHaveLength(3);
  expect(repl.prompt).toBe("(subscribed)> ");
  await client.command(["PUBLISH", "b", "\x1b[2J"]);
  await hears('1) "message"\n2) "b"\n3) "\\x1b[2J"');
  expect(await say("redis ping")).toMatch(/pong/i);
  expect((await say("unsubscribe", "punsubscribe", "unsubscribe")).match(/unsubscribe/g)).toHaveLength(4);
  expect([await say("llen none"), repl.prompt]).toEqual(["(integer) 0", "> "]);
  await say("subscribe a");
  const finished = repl.finish(true);
  expect([repl.cancel(), await finished, repl.prompt]).toEqual([true, "done", "> "]);
});

test("a subscriber that changes to RESP2 still prints messages", async () => {
  const { say, hears } = prompt();
  await say("subscribe changed", "hello 2");
  await client.command(["PUBLISH", "changed", "after"]);
  await hears('"after"');
});

/**
 * Runs `lines` in a process whose output is piped to `reader`. The reader has the returned shell's input as
 * descriptor 3.
 */
function piped(lines: string, reader: string) {
  const script = `exec 3<&0; echo "${lines}" | "$@" | { ${reader}; }`;
  const program = [process.execPath, `${import.meta.dir}/../../bin/repl.ts`, "--addr", addressOf(nodes[0]!)];
  return Bun.spawn(["sh", "-c", script, "sh", ...program], { stdin: "pipe", stderr: "pipe" });
}

test("the prompt waits while its output is not read, and loses none of it", async () => {
  const large = "x".repeat(2 ** 20);
  await client.put("large", large);
  // The reader passes on the first byte, and then waits until the shell's input ends.
  const shell = piped("get large\nget meanwhile", "dd bs=1 count=1; cat <&3; cat");
  let output = "";
  for await (const bytes of shell.stdout) {
    if (output === "") {
      // A prompt that did not wait would read the counter before it is complete.
      for (let count = 0; count < 500; count++) await client.increment("meanwhile");
      await shell.stdin.end();
    }
    output += Buffer.from(bytes).toString();
  }
  expect(output.replace(large, "large")).toBe('"large"\n"500"\n');
});

test("a subscriber ends when the reader of its output does", async () => {
  const shell = piped("subscribe piped", "grep -q last");
  const subscribers = (count: number) => async () =>
    (await client.command(["PUBLISH", "piped", "last"])) === count;
  await eventually("a subscriber", subscribers(1));
  await eventually("the subscriber leaves", subscribers(0));
  expect(await shell.stderr.text()).toBe("");
});

test("a lost subscription is an error", async () => {
  const { repl, say, hears } = prompt();
  await say("subscribe a");
  const finished = repl.finish(true);
  await dropConnections();
  await hears("no more messages will arrive");
  expect(await finished).toBe("failed");
});

test("MONITOR prints the commands of other clients", async () => {
  const { repl, say, hears } = prompt();
  expect([await say("monitor"), repl.prompt]).toEqual(["OK", "(monitoring)> "]);
  await client.command(["HSET", "m", "f", "\x1b"]);
  await hears('"HSET" "m" "f" "\\x1b"');
  expect([repl.cancel(), await say("hlen m")]).toEqual([true, "(integer) 1"]);
});

test("AUTH and HELLO change the user of both kinds of commands, unless they fail", async () => {
  const [secured] = await startMemoryNodes(1);
  nodes.push(secured!);
  const { repl, say } = prompt({}, addressOf(secured!));
  await say("acl setuser admin on >a allkeys +@all", "acl setuser app on >b ~app:* +@all -exec");
  expect(await say("auth app b", "put other 1")).toMatch(/^OK\nerror: .*DENIED/);
  expect(await say("auth admin wrong", "acl whoami")).toMatch(/^error: .*\n"app"$/);
  expect(await say("hello 4 auth admin a", "acl whoami")).toMatch(/^error: NOPROTO.*\n"app"$/);
  // The node keeps the transaction open when it refuses EXEC.
  expect(await say("client setname me", "multi", "set app:1 v", "exec", "strlen app:1")).toEndWith(
    "(integer) 0",
  );
  expect(await say("hello 3 auth admin a", "put other 1", "acl whoami")).toEndWith('OK\n"admin"');
  await say("acl setuser app -client|no-evict", "client no-evict on");
  expect(await say("auth app b")).toBe("OK");
  repl.close();
  expect(await say("acl whoami")).toBe('"app"');
});

test("get --siblings lists concurrent values", async () => {
  const { say } = prompt();
  expect(await say("get k --siblings")).toContain("--conflicts siblings");
  await say("keyspace create carts --mode quorum --conflicts siblings", "use carts", "put k a", "put k b");
  expect(await say("get k --siblings", "get none --siblings")).toBe('1) "a"\n2) "b"\n(nil)');
});

test("a transaction follows a redirect, and works again after its node has stopped", async () => {
  const cluster = await startMemoryNodes(3, { shards: 4, groups: 4, redirect: "moved" });
  nodes.push(...cluster);
  const { repl, say } = prompt({}, cluster.map(addressOf).join());
  const keys = keyPerShard(4);
  for (const key of keys) {
    await say(`put ${key} 0`);
    expect(await say("multi", `incr ${key}`, "exec")).toEndWith("1) (integer) 1");
    expect(await say(`watch ${key}`, "multi", `incr ${key}`, "exec")).toEndWith("1) (integer) 2");
  }
  const port = Number(/laddr=[\d.]+:(\d+)/.exec(await say(`watch ${keys[0]}`, "client info"))![1]);
  await say("multi", `incr ${keys[0]}`);
  await nodes
    .splice(
      nodes.findIndex((node) => node.port === port),
      1,
    )[0]!
    .node.stop();
  await say(`incr ${keys[0]}`);
  expect(await repl.run("exec")).toBe("failed");
  expect(await say(`incr ${keys[0]} 0`)).toEndWith("(integer) 2");
  expect(await say(`watch ${keys[0]}`, "multi", `incr ${keys[0]}`, "exec")).toEndWith("1) (integer) 3");
});

test("the Redis mode logs in, subscribes, and keeps RESP2 after its node has stopped", async () => {
  const cluster = await startMemoryNodes(3);
  nodes.push(...cluster);
  const { repl, say } = prompt({ isRedisMode: true }, cluster.map(addressOf).join());
  expect(await say("hset h a 1", "subscribe c", "ping")).toBe("1\nsubscribe\nc\n1\npong\n");
  expect([repl.prompt, repl.cancel()]).toEqual(["redis (subscribed)> ", true]);
  const port = Number(/laddr=[\d.]+:(\d+)/.exec(await say("client info"))![1]);
  const stopped = nodes.findIndex((node) => node.port === port);
  await nodes.splice(stopped, 1)[0]!.node.stop();
  await eventually("a reply", async () => (await say("hgetall h")) === "a\n1");

  const [secured] = await startMemoryNodes(1);
  nodes.push(secured!);
  const user = prompt({ isRedisMode: true }, addressOf(secured!));
  expect(await user.say("acl setuser default >secret", "reset", "ping", "auth secret", "ping")).toBe(
    "OK\nRESET\nNOAUTH Authentication required.\n\nOK\nPONG",
  );
});

test("connect switches to another cluster, keeps the database, and never returns to the former one", async () => {
  const other = (await startMemoryNodes(1))[0]!;
  const { repl, say } = prompt({
    connect: (_, address) => connect(address ?? addressOf(nodes[0]!), { requestTimeoutMs: 1000 }),
  });
  try {
    await say("select 7", "set place first", "watch place");
    for (const line of ["connect", "connect localhost", "connect localhost port", "connect localhost 1 2"])
      expect(await say(line)).toContain("takes a host and a port");
    expect(await say(`CONNECT 127.0.0.1 ${other.port}`, "get place", "strlen place")).toBe(
      "(nil)\n(integer) 0",
    );
    expect(repl.prompt).toBe(`${addressOf(other)}/7> `);
    expect(await say("multi", "discard")).toContain("WATCH failed or lost its connection");
    expect(await say(`connect ${addressOf(nodes[0]!)}`, "get place")).toBe('"first"');
  } finally {
    await other.node.stop();
  }
  expect(await repl.run(`connect ${addressOf(other)}`)).toBe("failed");
  expect(await repl.run("get place")).toBe("failed");
  expect(repl.prompt).toEndWith("(not connected)> ");
});

test("after connect, a script may log in, and the prompt leaves a keyspace that the cluster lacks", async () => {
  const other = (await startMemoryNodes(1))[0]!;
  await using _ = { [Symbol.asyncDispose]: () => other.node.stop() };
  const { repl, say } = prompt();
  await say("keyspace create local", "use local");
  expect(await repl.run(`connect ${addressOf(other)}`)).toBe("failed");
  expect(await say()).toContain("switched to the default one");
  expect(await say("select 0", "set here 1", "acl setuser default >secret")).toBe("OK\nOK\nOK");
  await say(`connect ${addressOf(nodes[0]!)}`, "use local");
  expect(await repl.run(`connect ${addressOf(other)}`)).toBe("done");
  expect(await repl.run("get here")).toBe("failed");
  expect(await say("auth secret")).toContain("switched to the default one");
  expect(await say("multi", ":set nohints", "get here", "exec")).toBe('OK\nQUEUED\n1) "1"');
});

test("the help on a command names the Redis command of the same name", async () => {
  const { say } = prompt();
  expect(await say("help set")).toEndWith("see help redis set.");
  expect(await say("help redis set")).toContain("KEEPTTL");
});

test("a question mark stands for help", async () => {
  const { say } = prompt();
  for (const topic of ["", "get", "zadd", "connect"])
    expect(await say(`? ${topic}`)).toBe(await say(`help ${topic}`));
});
