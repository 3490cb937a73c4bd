/**
 * Rules, passwords and the audit log on a real node. `test/generated/permissions.slow.test.ts` covers each
 * command.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { keyspaceId } from "../../protocol/ids.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { cli } from "../support/cli.ts";
import { commandOf } from "../support/programs.ts";
import { RawConnection } from "../support/raw-connection.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2, http: true });
const connect = (): Promise<RespClient> => RespClient.connect(cluster().node("n1").port);
let admin: RespClient;
beforeAll(async () => {
  admin = await connect();
});
afterAll(() => admin.raw.close());

const setUser = (...args: Word[]): Promise<string> => admin.call("ACL", "SETUSER", ...args);
const auditLog = (): string => readFileSync(join(cluster().node("n1").dataDirectory, "audit.log"), "utf8");

async function connectWith(rules: string): Promise<RespClient> {
  expect(await setUser("app", "reset", "on", "nopass", ...rules.split(" "))).toBe("+OK");
  const client = await connect();
  expect(await client.call("AUTH", "app", "any")).toBe("+OK");
  return client;
}

async function logsIn(user: string, password: Word): Promise<boolean> {
  using client = await connect();
  return (await client.call("AUTH", user, password)) === "+OK";
}

/** Runs `flotilla user set` with a password on standard input, and returns the output. */
function setPassword(password: string, ...args: string[]): Promise<string> {
  const command = [...commandOf("cli"), "--addr", cluster().addresses()[0]!, "user", "set", ...args];
  return Bun.spawn(command, { stdin: Buffer.from(`${password}\n`) }).stdout.text();
}

test("the application user of docs/security.md can follow a failover, and cannot change functions", async () => {
  const guide = readFileSync(join(import.meta.dir, "../../docs/security.md"), "utf8");
  using client = await connectWith(
    /user set shop --new-password -- (.*)/.exec(guide)![1]!.replaceAll("'", ""),
  );
  const library = "#!lua name=guide\nredis.register_function('one', function() return 1 end)";
  await admin.call("FUNCTION", "LOAD", library);
  expect(await client.call("ROLE")).toContain("master");
  expect(await client.call("FCALL", "one", "0")).toBe(":1");
  expect(await client.call("FUNCTION", "LIST")).toContain("guide");
  for (const args of [["LOAD", "REPLACE", library], ["RESTORE", ""], ["DELETE", "guide"], ["FLUSH"]])
    expect(await client.call("FUNCTION", ...args)).toStartWith("-NOPERM");
  expect(await client.call("SUBSCRIBE", "+switch-master")).toContain("subscribe\r\n$14\r\n+switch-master");
});

test.each([
  ["~shop:*", false],
  ["%R~* %W~shop:*", false],
  ["%W~*", false],
  ["%R~* %W~*", true],
])("a user with %s may change functions: %p", async (keys, isAllowed) => {
  using client = await connectWith(`${keys} +@all`);
  const library = "#!lua name=own\nredis.register_function('two', function() return 2 end)";
  for (const args of [["LOAD", library], ["RESTORE", ""], ["DELETE", "own"], ["FLUSH"]])
    expect(/^-NOPERM .* all keys/.test(await client.call("FUNCTION", ...args))).toBe(!isAllowed);
});

test("scans and watches return values only to a user with the permission for GET", async () => {
  await admin.call("SET", "listed", "hidden");
  await setUser("app", "reset", "on", "nopass", "allkeys", "+scan");
  const library = await cluster().connect({ user: "app", password: "any" });
  const http = (path: string) =>
    fetch(`http://127.0.0.1:${cluster().node("n1").httpPort}/v1/${path}`, {
      headers: { authorization: `Basic ${btoa("app:any")}` },
    });
  const denied = { code: "DENIED", message: expect.stringContaining("permission for get") };
  await expect(Array.fromAsync(library.scan({ prefix: "listed" }))).rejects.toMatchObject(denied);
  for (const path of ["keys?prefix=listed", "watch?prefix=listed"])
    expect((await http(path)).status).toBe(403);
  expect(await (await http("keys?prefix=listed&keysOnly=1")).text()).toContain("listed");

  // A watch that resumes sends only this request.
  const connection = await RawConnection.open(cluster().node("n1").port);
  await connection.handshake();
  await connection.request({ kind: "authenticate", user: "app", password: Buffer.from("any") });
  const response = await connection.request({
    kind: "changes",
    history: "",
    from: { shards: shardRange(0, 1), index: 1, offset: 0 },
    filters: [{ key: Buffer.from("listed"), isPrefix: true }],
    waitMs: 0,
    isFallback: false,
  });
  connection.close();
  expect(response).toMatchObject({ error: "DENIED" });

  await setUser("app", "+get");
  expect(await (await http("keys?prefix=listed")).text()).toContain("hidden");
});

test("a user with scan and write-only patterns lists names, but no values", async () => {
  await admin.call("SET", "listed", "hidden");
  using client = await connectWith("%W~* +scan +get");
  expect(await client.call("SCAN", "0", "MATCH", "listed", "COUNT", "1000")).toContain("listed");
  const library = await cluster().connect({ user: "app", password: "any" });
  await expect(Array.fromAsync(library.scan({ prefix: "listed" }))).rejects.toMatchObject({ code: "DENIED" });
});

test("passwords are compared as bytes", async () => {
  expect(await setUser("latin", "on", Buffer.from(">p\xe4ss", "latin1"))).toBe("+OK");
  expect(await logsIn("latin", Buffer.from("p\xe4ss", "latin1"))).toBe(true);
  expect(await logsIn("latin", "p\ufffdss")).toBe(false);
  expect(await setUser("latin", Buffer.from("<p\xe4ss", "latin1"))).toBe("+OK");
});

test.each([
  ["+@all -set -del", "PUT a 1", false],
  ["+@all -set -del", "DELETE a", false],
  ["+set", "PUT a 1", true],
  ["+set|a", "PUT a 1", true],
  ["+set|a", "PUT b 1", false],
  ["+put", "PUT a 1", true],
  ["+put", "SET a 1", false],
  ["+select|1", "SELECT 1", true],
  ["+select|1", "SELECT 2", false],
  ["+select|1 +select|2", "SELECT 1", true],
  ["+@all -select +select|1", "SELECT 2", false],
  ["+select|1 -@connection", "SELECT 1", false],
  ["+config|help", "CONFIG HELP", true],
  ["+config|help", "CONFIG GET port", false],
  ["skip-sanitize-payload  +get", "GET a", true],
])("with %s, %s is allowed: %p", async (rules, command, isAllowed) => {
  using client = await connectWith(`allkeys ${rules}`);
  expect(await client.call(...command.split(" "))).toMatch(isAllowed ? /^[^-]/ : /^-NOPERM/);
});

test("a user can be limited to one script", async () => {
  const sha = (await admin.call("SCRIPT", "LOAD", "return 1")).slice(-40);
  using client = await connectWith(`+evalsha|${sha}`);
  expect(await client.call("EVALSHA", sha, "0")).toBe(":1");
  expect(await client.call("EVAL", "return 2", "0")).toStartWith("-NOPERM");
});

test("the permission for SELECT lets the client library create a database, and no other keyspace", async () => {
  await setUser("selects", "on", "nopass", "+select");
  const client = await cluster().connect({ user: "selects", password: "any" });
  await client.createKeyspace("7", { colocated: true });
  await expect(client.createKeyspace("8")).rejects.toThrow("manage|keyspaces");
  await expect(client.createKeyspace("orders", { colocated: true })).rejects.toThrow("manage|keyspaces");
});

test("pipelined changes of a user take effect in order", async () => {
  const changes = ["SETUSER piped on >pw", "SETUSER piped <pw", "DELUSER piped", "GETUSER piped"];
  const replies = await admin.pipeline(changes.map((change) => ["ACL", ...change.split(" ")]));
  expect(replies).toEqual(["+OK", "+OK", ":1", "$-1"]);
});

test("a limited user is told to retry the drop of a keyspace that the node does not know yet", async () => {
  await setUser("drops", "on", "nopass", "+@all", "keyspace=orders");
  const connection = await RawConnection.open(cluster().node("n1").port);
  await connection.handshake();
  await connection.request({ kind: "authenticate", user: "drops", password: Buffer.from("any") });
  const response = await connection.request({ kind: "dropKeyspace", id: keyspaceId(999), forwarded: false });
  connection.close();
  expect(response).toMatchObject({ error: "UNAVAILABLE" });
});

test("keyspace notifications reach only users of the keyspace", async () => {
  using client = await connectWith("+@all allchannels keyspace=default");
  await client.call("PSUBSCRIBE", "__key*");
  await admin.pipeline([
    ["SELECT", "3"],
    ["SET", "salary", "1"],
    ["SELECT", "0"],
    ["SET", "order", "1"],
  ]);
  expect(await client.next()).toContain("__keyspace@0__:order");
});

test("broadcast invalidations name only keys that the user may read", async () => {
  using client = await connectWith("+@all ~open:* %W~drop:* keyspace=default");
  await client.pipeline([
    ["HELLO", "3"],
    ["CLIENT", "TRACKING", "ON", "BCAST"],
  ]);
  await admin.pipeline([
    ["SELECT", "3"],
    ["SET", "open:elsewhere", "1"],
    ["SELECT", "0"],
  ]);
  for (const key of ["secret", "drop:1", "open:1"]) await admin.call("SET", key, "1");
  expect(await client.next()).toEndWith("*1\r\n$6\r\nopen:1");
});

test.each(["keyspace=1", "-monitor"])("a running MONITOR shows nothing after the rule %s", async (rule) => {
  using client = await connectWith("+@all");
  await client.call("MONITOR");
  await setUser("app", rule);
  await admin.call("ECHO", "hidden");
  await setUser("app", "allkeyspaces", "+monitor");
  await admin.call("ECHO", "shown");
  expect(await client.next()).toContain("shown");
});

test.each([
  "CONFIG,SET,requirepass,hunter2",
  "CONFIG,SET,masterauth,hunter2",
  "CONFIG,SET,requirepass hunter2,x",
  "ACL,SETUSER,u,on >hunter2",
  "ACL,SETUSER,u,~* >hunter2",
  "ACL,SETUSER,u,+@all;>hunter2",
  "ACL,SETUSER,u,on,hunter2",
  "ACL,SETUSER,u on >hunter2",
])("%s is refused, and recorded without the password", async (command) => {
  const before = auditLog().length;
  expect(await admin.call(...command.split(","))).toStartWith("-ERR");
  const line = auditLog().slice(before);
  expect(line).toContain("(redacted)");
  expect(line).not.toContain("hunter2");
});

test.each([
  "SENTINEL,SET,mymaster,auth-pass,hunter2",
  "SENTINEL,CONFIG,SET,sentinel-pass,hunter2",
  "SENTINEL,STE,mymaster,auth-pass,hunter2",
  "SENTINEL,SET mymaster auth-pass hunter2",
  "MIGRATE,h,1,k,0,1,AUTH,hunter2",
  "MIGRATE,h,1,k,0,1,auth2,app,hunter2,KEYS,a",
  "COMMAND,GETKEYS,MIGRATE,h,1,k,0,1,AUTH,hunter2",
  "AUHT,hunter2",
  "AUTH hunter2",
  "HELO,3,AUTH,app,hunter2",
  "HELLO,3,app,hunter2",
  "HELLO,3,AUTH,app,two,hunter2",
  "HELLO,3,AUTH app hunter2",
  "ALC,SETUSER,app,>hunter2",
  "ACL,SETUSER app >hunter2",
  "ACL,SETUSER,u,password=hunter2",
  "ACL,DRYRUN,default,AUTH hunter2",
  "CONFIG,SET,requirepass=hunter2,x",
  "CONFIG,SET,hz,10,cluster-secret,hunter2",
  "MODULE,LOAD,module.so,hunter2",
  "REPLICAOF,redis://app:hunter2@h,1",
  "CONNECT,redis://app:hunter2@h",
])("%s shows its password in no reply, slow log, monitor or log", async (command) => {
  using monitor = await connect();
  await monitor.call("MONITOR");
  await admin.call("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await admin.call("SLOWLOG", "RESET");
  const before = auditLog().length;
  const shown = [await admin.call(...command.split(",")), await admin.call("SLOWLOG", "GET")];
  await admin.call("ECHO", "end");
  while (!shown.at(-1)!.endsWith('"end"')) shown.push(await monitor.next());
  shown.push(auditLog().slice(before), ...cluster().node("n1").lines);
  expect(shown.filter((text) => text.includes("hunter2"))).toEqual([]);
});

test("long names are shortened in the logs", async () => {
  using client = await connectWith("+publish");
  const before = auditLog().length;
  expect(await client.call("PUBLISH", "\x01".repeat(100_000), "x")).toStartWith("-NOPERM");
  await admin.call("CONFIG", "SET", "slowlog-max-len", "1", "notify-keyspace-events", "AKE".repeat(30_000));
  expect(auditLog().length - before).toBeWithin(100, 5_000);
  expect((await admin.call("ACL", "LOG", "1")).length).toBeLessThan(5_000);
});

test("the command line reports a new user, keeps its password after a reset, and escapes control characters", async () => {
  expect(await setPassword("pw", "new", "--new-password", "reset", "~a\x1b[2J")).toBe("created new\n");
  expect(await logsIn("new", "pw")).toBe(true);
  expect((await cli(cluster().addresses(), "user", "list")).output).toContain("~a\\u001b[2J");
});

test("--add-password keeps the old passwords, and --new-password replaces them", async () => {
  const logins = async () => [await logsIn("rotated", "old"), await logsIn("rotated", "new")];
  await setUser("rotated", "on", ">old");
  await setPassword("new", "rotated", "--add-password");
  expect(await logins()).toEqual([true, true]);
  await setPassword("new", "rotated", "--new-password");
  expect(await logins()).toEqual([false, true]);
});

test.each([
  "set app --new-password --add-password",
  "set app --new-password nopass",
  "delete app --add-password",
  "list --new-password",
])("user %s is refused", async (line) => {
  const { errors } = await cli(cluster().addresses(), "user", ...line.split(" "));
  expect(errors).toMatch(/exclude each other|takes no --/);
});

test.each<[string, Word[]]>([
  ["'~a\\u000a...': Syntax error", ["bad", "~a\nuser fake on"]],
  ["'&a ...': Syntax error", ["bad", "&a b"]],
  ["'\\u001b[2J': Syntax error", ["bad", "\x1b[2J"]],
  ["'on ...': Syntax error", ["bad", "on >hunter2"]],
  ["without control characters", ["bad\x1b[2J"]],
  ["Patterns must be UTF-8", ["bad", Buffer.from("~\xff*", "latin1")]],
  ["'-select|1': Unknown command", ["bad", "-select|1"]],
  ["'+config|none': Unknown command", ["bad", "+config|none"]],
  ["at most 4096 rules", ["bad", ...Array<string>(4097).fill("on")]],
  ["must not be empty", ["bad", "on", ">"]],
])("an invalid user is not created: %s", async (error, args) => {
  expect(await setUser(...args)).toContain(error);
  expect(await admin.call("ACL", "USERS")).not.toContain("bad");
});

test("a password in place of the user name stays out of the audit log", async () => {
  expect(await setUser(">misplaced", "on")).toBe("+OK");
  expect(await admin.call("ACL", "DELUSER", ">misplaced")).toBe(":1");
  expect(auditLog()).not.toContain("misplaced");
});
