import { afterAll, beforeAll, expect, mock, spyOn, test } from "bun:test";
import { eventually } from "../../../../test/support/eventually.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { AccessControl } from "../../../cluster/access/access-control.ts";
import { ARGON2 } from "../../../cluster/access/password-checks.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { authorize } from "../../../redis/admission.ts";
import { CATEGORIES, type Command } from "../../../redis/command.ts";
import { Permissions } from "../../../security/permissions.ts";
import { newUser } from "../../../security/user.ts";
import { afterChange } from "../../../security/user-facts.ts";
import { findCommand, NAMED_COMMANDS } from "./command-table.ts";

const start = serverPerTest();
beforeAll(() => {
  const cheap = { algorithm: "argon2id", memoryCost: 8, timeCost: 1 } as const;
  spyOn(ARGON2, "hash").mockImplementation((password) => Bun.password.hash(password, cheap));
});
afterAll(() => mock.restore());
const OK = "+OK\r\n";
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

const REFUSED_HASH = "-ERR Error in ACL SETUSER modifier '#...': Flotilla stores slow hashes";

/** Sends each command and expects its reply. */
async function converse(client: RawClient, ...cases: readonly (readonly [string, string])[]): Promise<void> {
  for (const [command, reply] of cases) {
    client.write(`${command}\r\n`);
    expect([command, await client.expect(reply)]).toEqual([command, reply]);
  }
}

/**
 * Redis has no more to say about these than whether they are fast, and neither about commands that only have
 * subcommands.
 */
const WITHOUT_CATEGORY = /^(time|memory\|stats|acl\|(cat|genpass|whoami)|cluster\|[\w-]+|command)$/;

test.each(NAMED_COMMANDS)(
  "the command $name has a category, and needs a permission",
  ({ name, categories }) => {
    const subjects = categories.filter((category) => category !== "fast" && category !== "slow");
    expect(categories.every((category) => CATEGORIES.some((known) => known === category))).toBe(true);
    const [container, subcommand] = name.split("|") as [string, string | undefined];
    const found = findCommand(utf8(container))!;
    const command: Command =
      subcommand === undefined ? found : found.subcommands.get(subcommand.toUpperCase())!;
    if (command.subcommands.size === 0 && !WITHOUT_CATEGORY.test(name)) expect(subjects).not.toEqual([]);
    const args = Array.from({ length: Math.max(4, Math.abs(command.arity)) }, () => utf8("1"));
    if (command.row.keys?.[0]?.keyword === "STREAMS") args.splice(-3, 1, utf8("STREAMS"));
    const missing = (...commands: string[]) => {
      const user = { ...newUser("app"), commands: ["-@all", ...commands], keys: ["~*"], channels: ["*"] };
      return authorize(new Permissions(user, NAMED_COMMANDS), command, args);
    };
    expect(missing()).toEqual({ reason: "command", object: name });
    expect(missing(`+${name}`)).toBeUndefined();
    expect(missing(...categories.slice(0, 1).map((category) => `+@${category}`))).toBeUndefined();
    const keyless = new Permissions(
      { ...newUser("app"), commands: ["+@all"], channels: ["*"] },
      NAMED_COMMANDS,
    );
    const hasKeys = (command.row.keys ?? []).some(({ flags }) => !flags.includes("not_key"));
    expect(authorize(keyless, command, args)?.reason).toBe(
      hasKeys || command.row.needsAllKeys ? "key" : undefined,
    );
  },
);

test("users are created, described and deleted as in Redis", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  await converse(
    client,
    ["ACL WHOAMI", "$7\r\ndefault\r\n"],
    ["ACL LIST", "*1\r\n$34\r\nuser default on nopass ~* &* +@all\r\n"],
    ["ACL SETUSER alice", OK],
    ["ACL USERS", "*2\r\n$7\r\ndefault\r\n$5\r\nalice\r\n"],
    ["ACL SETUSER alice on >pw ~cached:* %R~read:* &chan* +get +@string -set +config|get", OK],
    ["ACL DRYRUN alice get cached:1", OK],
    ["ACL DRYRUN alice get read:1", OK],
    ["ACL DRYRUN alice append read:1 x", bulk("User alice has no permissions to access the 'read:1' key")],
    ["ACL DRYRUN alice set cached:1 x", bulk("User alice has no permissions to run the 'set' command")],
    ["ACL DRYRUN bob get x", "-ERR User 'bob' not found\r\n"],
    ["ACL DRYRUN alice nosuch", "-ERR Command 'nosuch' not found\r\n"],
    ["ACL DRYRUN alice get", "-ERR wrong number of arguments for 'get' command\r\n"],
    ["ACL SETUSER alice foo", "-ERR Error in ACL SETUSER modifier 'foo': Syntax error\r\n"],
    [
      "ACL SETUSER alice +nosuch",
      "-ERR Error in ACL SETUSER modifier '+nosuch': Unknown command or category name in ACL\r\n",
    ],
    [
      "ACL SETUSER alice <secret",
      "-ERR Error in ACL SETUSER modifier '<...': The password you are trying to remove from the user does not exist\r\n",
    ],
    ["ACL SETUSER alice hash>x", "-ERR Error in ACL SETUSER modifier 'hash>...': Syntax error\r\n"],
    ["ACL DELUSER default", "-ERR The 'default' user cannot be removed\r\n"],
    ["ACL DELUSER alice nosuch", ":1\r\n"],
    ["ACL GETUSER alice", "$-1\r\n"],
    ["ACL CAT nosuch", "-ERR Unknown category 'nosuch'\r\n"],
  );
  client.write("ACL SETUSER alice #abc\r\n");
  expect(await client.expect(REFUSED_HASH)).toBe(REFUSED_HASH);
  client.close();
});

test("a user may do only what its rules allow, over any number of connections", async () => {
  const { port, handler } = await start();
  const admin = await RawClient.connect(port);
  await converse(
    admin,
    [
      "ACL SETUSER app on >pw ~app:* &app:* +@read +@write +subscribe +publish +@transaction +@scripting -@dangerous",
      OK,
    ],
    ["SET other 1", OK],
  );
  const app = await RawClient.connect(port);
  await converse(
    app,
    ["AUTH app wrong", "-WRONGPASS invalid username-password pair or user is disabled.\r\n"],
    ["AUTH missing pw", "-WRONGPASS invalid username-password pair or user is disabled.\r\n"],
    ["AUTH app pw", OK],
    ["ACL WHOAMI", "-NOPERM User app has no permissions to run the 'acl|whoami' command\r\n"],
    ["SET app:1 a", OK],
    ["GET app:1", "$1\r\na\r\n"],
    ["APPEND app:1 b", ":2\r\n"],
    ["GET other", "-NOPERM No permissions to access a key\r\n"],
    ["MGET app:1 other", "-NOPERM No permissions to access a key\r\n"],
    ["MSET app:1 x other 2", "-NOPERM No permissions to access a key\r\n"],
    ["FLUSHALL", "-NOPERM User app has no permissions to run the 'flushall' command\r\n"],
    ["PUBLISH other x", "-NOPERM No permissions to access a channel\r\n"],
    ["SCANPREFIX app:", "*2\r\n$5\r\napp:1\r\n$2\r\nab\r\n"],
  );
  const refused = "-NOPERM the user may scan only keys with a prefix that it has access to\r\n";
  await converse(app, ["SCANPREFIX o", refused], ["SCANRANGE a z", refused]);
  expect((await handler.keys()).length).toBe(2);
  await converse(
    app,
    ["MULTI", OK],
    ["SET app:1 x", "+QUEUED\r\n"],
    ["SET other x", "-NOPERM No permissions to access a key\r\n"],
    ["EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"],
    ["EVAL return 1 other", "-NOPERM No permissions to access a key\r\n"],
  );
  await converse(admin, ["ACL SETUSER other", OK], ["ACL DELUSER app", ":1\r\n"]);
  expect(await app.end()).toBe("");
  admin.close();
  app.close();
});

test("only commands that return an old value need the permission to read it", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  const no = "-NOPERM No permissions to access a key\r\n";
  await converse(
    client,
    ["ACL SETUSER default resetkeys %W~w %R~r", OK],
    ["SET w x", OK],
    ["SET w x GET", no],
    ["SET w GET", OK],
    ["GET w", no],
    ["GET r", "$-1\r\n"],
    ["SET r x", no],
    ["BITFIELD r GET u4 0 SET u4 0 1", no],
  );
  client.close();
});

test("a subscription ends when its user may not have it any more", async () => {
  const { port } = await start();
  const admin = await RawClient.connect(port);
  await converse(admin, ["ACL SETUSER app on >pw +subscribe +ping &a &b", OK]);
  const [first, second] = [await RawClient.connect(port), await RawClient.connect(port)];
  await converse(first, ["AUTH app pw", OK], ["SUBSCRIBE a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"]);
  await converse(second, ["AUTH app pw", OK], ["SUBSCRIBE b", "*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:1\r\n"]);
  await converse(admin, ["ACL SETUSER app resetchannels &b", OK]);
  expect(await first.end()).toBe("");
  await converse(second, ["PING", "*2\r\n$4\r\npong\r\n$0\r\n\r\n"]);
  for (const one of [admin, first, second]) one.close();
});

test.each([
  ["off", "GET a"],
  ["-get", "GET a"],
  ["-set", "SET a 1"],
  ["-hset", "HSET a f 1"],
  ["resetkeys", "HSET a f 1"],
  ["-eval", "EVAL return(1) 0"],
  ["-flushall", "FLUSHALL"],
  ["-scan", "SCAN 0"],
  ["-blpop", "BLPOP a 0.01"],
])("a node that has just joined serves nothing until it knows the users: %s, %s", async (rule, command) => {
  using learn = spyOn(AccessControl.prototype, "learn");
  const { port } = await start();
  const access = learn.mock.contexts[0] as AccessControl;
  access.learn([], false);
  using early = await RespClient.connect(port);
  early.raw.write(`PING\r\n${command}\r\n`);
  await early.next();
  access.learn(afterChange([], "default", [rule]), true);
  expect(await early.next()).toMatch(/^-(NOAUTH|NOPERM) /);
});

test("without a password, nothing but authentication is possible", async () => {
  const { port } = await start({ failedLoginsMax: 2 });
  const admin = await RawClient.connect(port);
  await converse(admin, ["ACL SETUSER default >pw", OK], ["GET a", "$-1\r\n"]);
  const client = await RawClient.connect(port);
  await converse(
    client,
    ["GET a", "-NOAUTH Authentication required.\r\n"],
    ["*2\r\n$3\r\nGET\r\n$1\r\na", "-NOAUTH Authentication required.\r\n"],
    ["PING", "-NOAUTH Authentication required.\r\n"],
    ["CLUSTER SLOTS", "-NOAUTH Authentication required.\r\n"],
  );
  // In one write: the later command waits for the password's check.
  client.write("AUTH pw\r\nGET a\r\n");
  expect(await client.expect("+OK\r\n$-1\r\n")).toBe("+OK\r\n$-1\r\n");
  await converse(client, ["RESET", "+RESET\r\n"], ["GET a", "-NOAUTH Authentication required.\r\n"]);
  const large = await RawClient.connect(port);
  large.write(`*2\r\n$3\r\nGET\r\n$40000\r\n${"x".repeat(39_000)}`);
  expect(await large.end()).toStartWith("-ERR a client that has not authenticated");
  const guessing = await RawClient.connect(port);
  guessing.write("AUTH a\r\nAUTH b\r\nAUTH pw\r\n");
  expect((await guessing.end()).match(/WRONGPASS/g)).toHaveLength(2);
  for (const one of [admin, client, large]) one.close();
});

test("CLIENT LIST names the user of each connection, and CLIENT KILL closes all of a user", async () => {
  const { port } = await start();
  const [admin, app] = [await RawClient.connect(port), await RawClient.connect(port)];
  await converse(admin, ["ACL SETUSER app on >pw +@all ~*", OK], ["CLIENT KILL USER app", ":0\r\n"]);
  await converse(app, ["AUTH app pw", OK]);
  admin.write("CLIENT LIST\r\n");
  await admin.until(() => admin.received.toString().split("user=").length === 3);
  expect([...admin.received.toString().matchAll(/user=(\S+)/g)].map(([, user]) => user)).toEqual([
    "default",
    "app",
  ]);
  admin.close();
  const killer = await RawClient.connect(port);
  await converse(
    killer,
    ["CLIENT KILL USER nosuch", "-ERR No such user 'nosuch'\r\n"],
    ["CLIENT KILL USER app", ":1\r\n"],
  );
  await app.end();
});

test("deleting the only user closes its connections", async () => {
  const { port } = await start();
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  await admin.call("ACL", "SETUSER", "only", "on", "nopass", "+ping");
  expect(await client.call("AUTH", "only", "any")).toBe("+OK");
  expect(await admin.call("ACL", "DELUSER", "only")).toBe(":1");
  await eventually("the connection is closed", () => client.raw.over);
  expect(await admin.call("PING")).toBe("+PONG");
});
