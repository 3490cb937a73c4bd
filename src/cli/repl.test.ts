import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeId } from "../../protocol/ids.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { FakeCluster } from "../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../test/support/client/fake-world.ts";
import { kinds } from "../../test/support/client/test-client.ts";
import { EMPTY_STATUS } from "../../test/support/empty-status.ts";
import { Client } from "../client/cluster-client.ts";
import { readHistory, writeHistory } from "./history.ts";
import { Repl } from "./repl.ts";

function session(tables = false, ask?: (question: string) => Promise<string>) {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 3, 4);
  let said: string[] = [];
  const repl = new Repl({
    address: "127.0.0.1:7001",
    look: { tables, colors: false },
    connect: () => Client.open({ addresses: cluster.addresses, requestTimeoutMs: 500 }, world),
    nowMs: () => world.clock.nowMs(),
    print: (text) => void said.push(String(text)),
    printError: (text) => void said.push(text),
    ask,
  });
  const say = async (line: string) => {
    said = [];
    const result = await world.until(repl.run(line));
    return { result, said: said.join("\n") };
  };
  return { world, cluster, repl, say };
}

test("runs commands and prints the replies", async () => {
  const { say } = session();
  expect(await say('put "a key" "\\x00\\xff"')).toEqual({ result: "done", said: "OK" });
  expect(await say('get "a key"')).toEqual({ result: "done", said: '"\\x00\\xff"' });
  expect(await say("get none")).toEqual({ result: "done", said: "(nil)" });
  expect(await say("   ")).toEqual({ result: "done", said: "" });
  expect((await say("exit")).result).toBe("exit");
});

test("an error hides the password of a URL", async () => {
  const { said } = await session().say("status --to=redis://app:hunter2@host");
  expect(said).toContain("--to=redis://(redacted)@host");
});

test("asks before a change that costs redundancy", async () => {
  const questions: string[] = [];
  const { cluster, say } = session(false, (question) => {
    questions.push(question);
    return Promise.resolve("no");
  });
  const node = { address: "", state: "alive", standing: "member", lastSeenMs: 0 } as const;
  const status: ClusterStatus = {
    ...EMPTY_STATUS,
    nodes: ["n1", "n2", "n3"].map((id) => {
      return { ...node, id: nodeId(id), load: null, status: null, error: null };
    }),
  };
  for (const fake of cluster.nodes) {
    fake.behave((request) => (request.kind === "status" ? { kind: "clusterStatus", status } : "serve"));
  }
  expect((await say("drain n2")).said).toMatch(
    /^warning: without n2, 2 nodes are left.*\nnothing was changed$/,
  );
  expect(questions).toEqual(["Continue? (y/N) "]);
});

test("reports a wrong line, and continues", async () => {
  const { say } = session();
  expect(await say('get "a')).toEqual({ result: "failed", said: 'error: the " at column 5 is not closed.' });
  expect((await say("gte a")).said).toContain("Did you mean get?");
  expect((await say("timing maybe")).result).toBe("failed");
  expect((await say("get a")).result).toBe("done");
});

test("use switches to another keyspace, also for later connections, and the prompt shows it", async () => {
  const { say, repl } = session();
  expect((await say("put a 1")).said).toBe("OK");
  expect((await say("keyspace create orders")).said).toBe("created orders (raft)");
  expect(await say("use orders")).toEqual({ result: "done", said: "keyspace orders" });
  expect(repl.prompt).toBe("127.0.0.1:7001/orders> ");
  expect((await say("get a")).said).toBe("(nil)");
  expect((await say("put a 2")).said).toBe("OK");
  repl.close();
  expect((await say("get a")).said).toBe('"2"');
  expect(await say("use order")).toEqual({
    result: "failed",
    said: expect.stringContaining('there is no keyspace "order"'),
  });
  expect((await say("get a")).said).toBe('"2"');
  expect((await say("use default")).result).toBe("done");
  expect((await say("get a")).said).toBe('"1"');
  expect((await say("keyspace drop orders --yes")).said).toContain("dropped orders");
  expect((await say("use orders")).result).toBe("failed");
  expect((await say("use")).result).toBe("failed");
});

test("use creates the databases 1 to 15 as SELECT does, and 0 is the default keyspace", async () => {
  const { cluster, say, repl } = session();
  expect((await say("put a 0")).said).toBe("OK");
  expect(await say("use 1")).toEqual({ result: "done", said: "keyspace 1" });
  expect((await say("put a 1")).said).toBe("OK");
  expect((await say("use 16")).result).toBe("failed");
  expect((await say("use 01")).result).toBe("failed");
  expect((await say("use 0")).result).toBe("done");
  expect(repl.prompt).toBe("127.0.0.1:7001> ");
  expect((await say("get a")).said).toBe('"0"');
  expect((await say("use 1")).result).toBe("done");
  expect((await say("get a")).said).toBe('"1"');
  const creations = cluster.nodes.flatMap((node) => kinds(node, "createKeyspace"));
  expect(creations).toMatchObject([{ name: "1", colocated: true }]);
});

test("help also covers the commands that only the REPL has", async () => {
  const { say } = session();
  expect((await say("help timing")).said).toContain("Usage: timing [on|off]");
  expect((await say("help quit")).said).toContain("Usage: exit");
  expect((await say("help put")).said).toContain("Usage: put|set");
});

test("the prompt shows a lost connection, and the next command connects again", async () => {
  const { say, cluster, repl, world } = session();
  for (const node of cluster.nodes) node.stop();
  await world.until(repl.connect());
  expect(repl.prompt).toBe("127.0.0.1:7001 (not connected)> ");
  expect((await say("get a")).said).toContain("Is a node running there?");
  for (const node of cluster.nodes) node.start();
  expect(await say("put a 1")).toEqual({ result: "done", said: "OK" });
  expect(repl.prompt).toBe("127.0.0.1:7001> ");
  for (const node of cluster.nodes) node.stop();
  expect((await say("get a")).result).toBe("failed");
  for (const node of cluster.nodes) node.start();
  expect(await say("get a")).toEqual({ result: "done", said: '"1"' });
});

test("a cancelled command ends at once, and the next one works", async () => {
  const { say, cluster, repl, world } = session();
  await say("put a 1");
  for (const node of cluster.nodes) node.behave(() => "ignore");
  const waiting = say("get a");
  await world.pass(100);
  expect(repl.cancel()).toBe(true);
  expect((await waiting).said).toStartWith("(cancelled; ");
  for (const node of cluster.nodes) node.behave(() => "serve");
  expect(repl.prompt).toBe("127.0.0.1:7001> ");
  expect(await say("get a")).toEqual({ result: "done", said: '"1"' });
  expect(repl.cancel()).toBe(false);
});

test("timing shows how long a command took", async () => {
  const { say } = session();
  await say("timing on");
  expect((await say("get a")).said).toMatch(/^\(nil\)\n\(\d+\.\d\d ms\)$/);
  await say("timing off");
  expect((await say("get a")).said).toBe("(nil)");
});

test("a scan is a table on a terminal", async () => {
  const { say } = session(true);
  await say("mput k1 a k2 b");
  expect(`\n${(await say("scan k")).said}\n`).toMatchInlineSnapshot(`
    "
    key   value
    "k1"  "a"
    "k2"  "b"
    "
  `);
});

test("Tab completes commands, and keys of commands that take keys", async () => {
  const { say, repl, world } = session();
  const complete = (line: string) => world.until(repl.complete(line));
  expect(await complete("topo")).toEqual([["topology "], "topo"]);
  expect(await complete("exi")).toEqual([["exists ", "exit "], "exi"]);
  expect(await complete("get us")).toEqual([[], "us"]);
  await say('mput user:1 a user:2 b "us er" c other d');
  expect(await complete("get us")).toEqual([['"us er" ', "user:1 ", "user:2 "], "us"]);
  expect(await complete('get "us ')).toEqual([['"us er" '], '"us ']);
  expect(await complete("ping us")).toEqual([[], "us"]);
});

test("the history is ordered, bounded, and readable only by its owner", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-history-"));
  const path = join(directory, "history");
  try {
    expect(readHistory(path)).toEqual([]);
    writeHistory(path, ["newest", "older"]);
    expect(readHistory(path)).toEqual(["newest", "older"]);
    expect(statSync(path).mode & 0o777).toBe(0o600);
    writeHistory(
      path,
      Array.from({ length: 3000 }, (_, i) => `line ${i}`),
    );
    expect(readHistory(path)).toHaveLength(1000);
    expect(readHistory(path)[0]).toBe("line 0");
    writeHistory(join(directory, "no", "such", "directory"), ["x"]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});
