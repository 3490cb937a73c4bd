import { expect, test } from "bun:test";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { utf8 } from "../../lib/bytes.ts";
import { sha256 } from "../../lib/sha256.ts";
import { afterChange } from "../../security/user-facts.ts";
import { NAMED_COMMANDS } from "../../server/redis/commands/command-table.ts";
import { AccessControl, JOINING_USER } from "./access-control.ts";
import { joinPasswordOf } from "./join-tokens.ts";
import { PasswordChecks } from "./password-checks.ts";

function start({ requiresAuth = false, rules = [] as readonly (readonly [string, string[]])[] } = {}) {
  const log = new MemoryLog();
  const events: unknown[] = [];
  const time = { nowMs: 0, hashes: 0 };
  const clock = { nowMs: () => time.nowMs, wallMs: () => time.nowMs };
  const hashing = {
    hash: async () => "decoy",
    verify: async (password: Uint8Array, hash: string) => {
      time.hashes++;
      return sha256(password) === hash;
    },
  };
  const access = new AccessControl({
    clock: clock as ConstructorParameters<typeof AccessControl>[0]["clock"],
    log,
    audit: { watch: (_request, _client, sink) => sink, record: (event) => void events.push(event) },
    commands: NAMED_COMMANDS,
    requiresAuth,
    admitsAnonymous: (ip) => !requiresAuth && ip === "10.0.0.1",
    secrets: () => ["secret"],
    nameOf: () => "",
    isMetadataCurrent: () => true,
    passwords: new PasswordChecks(hashing),
  });
  const users = rules.reduce<ReturnType<typeof afterChange>>(
    (known, [name, own]) => afterChange(known, name, own),
    [],
  );
  access.learn(users, true);
  access.joinTokens.learn([{ hash: sha256("token"), expiresAtMs: 1_000 }]);
  const logIn = async (user: string, password: string, host = "10.0.0.9") =>
    (await access.authenticate(`${host}:5000`, user, utf8(password))).kind;
  return { access, events, log, logIn, time };
}

const APP = ["app", ["on", `hash>${sha256("pw")}`, "+get"]] as const satisfies readonly [string, string[]];
const FROM = (remote: string) => ({ remote, encryption: undefined });

test.each([[[]], [[APP, ["guest", ["on", "nopass"]] as const]]])(
  "another machine needs credentials, and a user without a password is none: the users %j",
  async (rules) => {
    const { access, logIn } = start({ rules: rules.map(([name, own]) => [name, [...own]]) });
    expect([access.userOf(FROM("10.0.0.1:1")), access.userOf(FROM("10.0.0.9:1"))]).toEqual([
      "default",
      undefined,
    ]);
    expect(await logIn("default", "any", "10.0.0.1")).toBe("done");
    for (const user of ["default", "guest", JOINING_USER]) expect(await logIn(user, "any")).toBe("wrong");
    expect(await logIn(JOINING_USER, joinPasswordOf("secret"))).toBe("done");
    const certified = (name: string) =>
      access.userOf({ remote: "10.0.0.9:1", encryption: { names: [name], fault: undefined } });
    expect([certified("flotilla:node:n2"), certified("flotilla:user:gone")]).toEqual(["default", undefined]);
  },
);

test("where users are required and none exists, only the initial password may create one", async () => {
  const { access, logIn } = start({ requiresAuth: true });
  access.acceptInitialPassword("initial");
  expect(access.userOf(FROM("10.0.0.1:1"))).toBeUndefined();
  expect(await logIn("default", "any", "10.0.0.1")).toBe("wrong");
  expect(await logIn(JOINING_USER, joinPasswordOf("secret"))).toBe("wrong");
  expect(await logIn("default", "initial")).toBe("done");
  const permissions = access.permissionsOf("default");
  expect([permissions.mayRun("acl|setuser"), permissions.mayRun("get")]).toEqual([true, false]);
  access.learn(afterChange([], "app", ["on"]), true);
  expect(await logIn("default", "initial")).toBe("wrong");
  expect(access.permissionsOf("default").mayRun("acl|setuser")).toBe(false);
});

test("a right password is hashed once, also for many clients at the same time", async () => {
  const { logIn, time } = start({ rules: [APP] });
  expect(new Set(await Promise.all(Array.from({ length: 50 }, () => logIn("app", "pw"))))).toEqual(
    new Set(["done"]),
  );
  expect(await logIn("app", "pw")).toBe("done");
  expect(time.hashes).toBe(1);
});

test("an unknown user, one that is off and a wrong password look the same", async () => {
  const { logIn, time } = start({ rules: [APP, ["off", [`hash>${sha256("pw")}`]]] });
  for (const [user, password] of [
    ["app", "no"],
    ["off", "pw"],
    ["stranger", "pw"],
  ] as const) {
    time.hashes = 0;
    expect([await logIn(user, password), time.hashes]).toEqual(["wrong", 1]);
  }
});

test("after many wrong passwords for a user its host has to wait, but not for other users", async () => {
  const { logIn, time } = start({ rules: [APP, ["other", ["on", `hash>${sha256("pw")}`]]] });
  for (let i = 0; i < 20; i++) expect(await logIn("app", `guess ${i}`)).toBe("wrong");
  expect(await logIn("app", "pw")).toBe("busy");
  expect(await logIn("other", "pw")).toBe("done");
  expect(await logIn("app", "pw", "10.0.0.8")).toBe("done");
  time.nowMs += 60_000;
  expect(await logIn("app", "pw")).toBe("done");
});

test("a token is valid for an hour, and only for joining", async () => {
  const { access, logIn, time } = start({ rules: [APP] });
  const login = await access.authenticate("10.0.0.9:1", JOINING_USER, utf8("token"));
  const permissions = access.permissionsOf(login.kind === "done" ? login.user : "");
  expect(["manage|join", "manage|members", "get"].map((name) => permissions.mayRun(name))).toEqual([
    true,
    false,
    false,
  ]);
  expect(await logIn(JOINING_USER, "other")).toBe("wrong");
  time.nowMs = 1_000;
  expect(await logIn(JOINING_USER, "token")).toBe("wrong");
});

test("refusals that are repeated are logged now and then, without what may be a password", () => {
  const { access, events, log } = start({ rules: [APP] });
  const client = { client: "10.0.0.9:1", reason: "auth", object: "AUTH" } as const;
  for (let i = 0; i < 150; i++) access.note({ ...client, user: "typed secret" });
  expect(events).toHaveLength(3);
  expect(JSON.stringify([events, log.lines])).not.toContain("typed secret");
  expect(access.denials[0]).toMatchObject({ count: 150 });
  for (let i = 0; i < 500; i++) access.note({ ...client, reason: "key", object: `key ${i}`, user: "app" });
  expect(events).toHaveLength(100);
});

test("concurrent logins cannot exceed the limit of wrong passwords for a user", async () => {
  const { logIn, time } = start({ rules: [APP] });
  const results = await Promise.all(Array.from({ length: 30 }, (_, i) => logIn("app", `guess ${i}`)));
  expect(results).toEqual([...Array(20).fill("wrong"), ...Array(10).fill("busy")]);
  expect(time.hashes).toBe(20);
});

test("concurrent logins cannot exceed the limit of wrong passwords for a host", async () => {
  const { logIn, time } = start({ rules: [APP] });
  await Promise.all(Array.from({ length: 300 }, (_, i) => logIn(`user${i}`, `guess ${i}`)));
  expect(time.hashes).toBe(200);
});

test("concurrent logins with correct passwords all succeed", async () => {
  const names = Array.from({ length: 300 }, (_, i) => `user${i}`);
  const { logIn } = start({ rules: names.map((name) => [name, APP[1]]) });
  const results = await Promise.all([...names, ...names].map((name) => logIn(name, "pw")));
  expect(new Set(results)).toEqual(new Set(["done"]));
});

test.each([
  [{ names: [], fault: "certificate has expired" }, "certificate has expired"],
  [{ names: ["flotilla:user:gone"], fault: undefined }, "user gone does not exist or is disabled"],
  [{ names: ["flotilla:user:off"], fault: undefined }, "user off does not exist or is disabled"],
])("the log says why the client certificate %j was rejected", (encryption, reason) => {
  const { access, events, log } = start({ requiresAuth: true, rules: [APP, ["off", ["off"]]] });
  expect(access.userOf({ remote: "10.0.0.9:1", encryption })).toBeUndefined();
  expect(JSON.stringify(log.lines)).toContain(reason);
  expect(JSON.stringify(events)).toContain(reason);
});
