import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../test/support/seed.ts";
import { fromUtf8, prefixEnd, utf8 } from "../lib/bytes.ts";
import { globMatches } from "../lib/glob.ts";
import { type NamedCommand, Permissions } from "./permissions.ts";
import { DEFAULT_USER, newUser, type User, withRule } from "./user.ts";
import { afterChange, faultOfUser } from "./user-facts.ts";
import { lineOf } from "./user-text.ts";

const COMMANDS: readonly NamedCommand[] = [
  { name: "get", categories: ["read", "fast"] },
  { name: "set", categories: ["write", "slow"] },
  { name: "config", categories: ["slow"] },
  { name: "config|get", categories: ["admin", "slow"] },
  { name: "config|set", categories: ["admin", "slow"] },
];

function userWith(...rules: string[]): User {
  return rules.reduce((user, rule) => {
    const changed = withRule(user, rule);
    if (typeof changed === "string") throw new Error(`${rule}: ${changed}`);
    return changed;
  }, newUser("app"));
}
const permissionsOf = (...rules: string[]) => new Permissions(userWith(...rules), COMMANDS);
const allowed = (...rules: string[]) => {
  const permissions = permissionsOf(...rules);
  return COMMANDS.filter(({ name }) => permissions.mayRun(name)).map(({ name }) => name);
};

test.each<readonly [string[], string[]]>([
  [[], []],
  [["+get"], ["get"]],
  [["+@all"], ["get", "set", "config", "config|get", "config|set"]],
  [
    ["+@all", "-config"],
    ["get", "set"],
  ],
  [
    ["+config", "-config|set"],
    ["config", "config|get"],
  ],
  [["+@admin", "-config|get"], ["config|set"]],
  [["+get", "-@read"], []],
  [["-@read", "+get"], ["get"]],
  [["+@all", "-@all"], []],
  [["+later"], []],
])("the rules %p allow %p", (rules, commands) => {
  expect(allowed(...rules)).toEqual(commands);
});

test("the rules of a user are described as Redis does", () => {
  expect(lineOf(newUser("alice"))).toBe("user alice off resetchannels -@all");
  expect(lineOf(DEFAULT_USER)).toBe("user default on nopass ~* &* +@all");
  expect(lineOf(userWith("on", "~a:*", "%R~b", "&news", "keyspace=orders", "+get"))).toBe(
    "user app on ~a:* %R~b keyspace=orders resetchannels &news -@all +get",
  );
});

test("reading and writing the same keys is one rule", () => {
  expect(userWith("%R~a", "~b", "%W~a", "%RR~b", "%w~c").keys).toEqual(["~a", "~b", "%W~c"]);
  expect(userWith("~a", "%R~*", "%W~*").keys).toEqual(["~*"]);
});

test.each([
  ["~x", "Adding a pattern after the * pattern", ["allkeys"]],
  ["&x", "Adding a pattern after the * pattern", ["allchannels"]],
  ["foo", "Syntax error", []],
  ["+", "Syntax error", []],
  ["", "Syntax error", []],
  ["keyspace=", "Syntax error", []],
])("the rule %p is refused: %s", (rule, message, before) => {
  expect(withRule(userWith(...before), rule)).toContain(message);
});

describe("keys", () => {
  const may = (rules: string[], key: string) => {
    const permissions = permissionsOf(...rules);
    return (["read", "write", "both", "some"] as const).filter((use) =>
      permissions.mayUseKey(utf8(key), use),
    );
  };
  test("patterns give access to read, to write, or both", () => {
    expect(may(["~a:*"], "a:1")).toEqual(["read", "write", "both", "some"]);
    expect(may(["~a:*"], "b:1")).toEqual([]);
    expect(may(["%R~a:*"], "a:1")).toEqual(["read", "some"]);
    expect(may(["%W~a:*"], "a:1")).toEqual(["write", "some"]);
    expect(may(["%W~a:*", "%R~a:*"], "a:1")).toEqual(["read", "write", "both", "some"]);
  });

  const text = fc.string({
    unit: fc.constantFrom("a", "b", "*", "?", "[", "]", "\\", "^", "-", "\u00ff"),
    maxLength: 5,
  });
  test("a range is allowed only if every key in it is", () => {
    const seed = testSeed("ranges");
    fc.assert(
      fc.property(
        text,
        text,
        fc.option(text),
        fc.array(text, { maxLength: 20 }),
        (pattern, start, end, keys) => {
          const permissions = permissionsOf(`~${pattern}`);
          const [from, to] = [utf8(start), end === null ? undefined : utf8(end)];
          if (!permissions.mayUseRange(from, to, "read")) return;
          for (const key of keys.map(utf8)) {
            const isIn = Buffer.compare(key, from) >= 0 && (to === undefined || Buffer.compare(key, to) < 0);
            if (isIn) expect(permissions.mayUseKey(key, "read")).toBe(true);
          }
        },
      ),
      { seed, numRuns: 3_000 },
    );
  });

  test("a range with the prefix of a pattern is allowed", () => {
    const permissions = permissionsOf("~a:*");
    expect(permissions.mayUseRange(utf8("a:"), prefixEnd(utf8("a:")), "read")).toBe(true);
    expect(permissions.mayUseRange(utf8("a:5"), utf8("a:7"), "read")).toBe(true);
    expect(permissions.mayUseRange(utf8("a:"), undefined, "read")).toBe(false);
    expect(permissions.mayUseRange(utf8("a"), utf8("b"), "read")).toBe(false);
  });
});

test("channels and keyspaces", () => {
  const permissions = permissionsOf("&news:*", "keyspace=orders", "keyspace=log-*");
  const channel = (name: string, isPattern: boolean) => permissions.mayUseChannel(utf8(name), isPattern);
  expect([channel("news:1", false), channel("other", false)]).toEqual([true, false]);
  expect([channel("news:*", true), channel("news:1*", true), channel("*", true)]).toEqual([
    true,
    false,
    false,
  ]);
  expect(["orders", "log-1", "default"].map((name) => permissions.mayUseKeyspace(name))).toEqual([
    true,
    true,
    false,
  ]);
  expect(permissionsOf().mayUseKeyspace("default")).toBe(true);
});

test("any rules either make a user, or are refused and change nothing", () => {
  const seed = testSeed("rules");
  const words = [
    "on",
    "off",
    "reset",
    "nopass",
    "allkeys",
    "resetkeys",
    "+@all",
    "-@all",
    "%R~a",
    "%RW~b*",
    "&c",
    "keyspace=d",
  ];
  const rule = fc.oneof(
    fc.constantFrom(...words),
    fc.string({ maxLength: 12 }),
    fc.string({ unit: "binary", maxLength: 6 }),
  );
  const existing = () => [userWith("on", "~b*", "&news", "+get")];
  const outcomes = new Set<string>();
  fc.assert(
    fc.property(fc.boolean(), fc.array(rule, { maxLength: 8 }), (exists, rules) => {
      const users = exists ? existing() : [];
      const fault = faultOfUser(users, "app", rules);
      outcomes.add(fault === undefined ? "accepted" : "refused");
      // The valid rules before a refused one must not have changed the stored user.
      expect(users).toEqual(exists ? existing() : []);
      const expectedOutcome = rules.reduce<User | string>(
        (user, next) => (typeof user === "string" ? user : withRule(user, next)),
        users[0] ?? newUser("app"),
      );
      if (typeof expectedOutcome === "string") {
        expect(fault).toBe(expectedOutcome);
        return;
      }
      expect(fault).toBeUndefined();
      const [user] = afterChange(users, "app", rules);
      expect(user).toEqual(expectedOutcome);
      expect(user!.name).toBe("app");
      expect(["+@all", "-@all"]).toContain(user!.commands[0]!);
      const permissions = new Permissions(user!, COMMANDS);
      const key = utf8("b1");
      const expected = user!.keys.some((pattern) =>
        globMatches(utf8(pattern.slice(pattern.indexOf("~") + 1)), key),
      );
      expect(permissions.mayUseKey(key, "some")).toBe(expected);
      expect(fromUtf8(utf8(lineOf(user!)))).toStartWith("user app o");
    }),
    { seed, numRuns: 3_000 },
  );
  expect([...outcomes].sort()).toEqual(["accepted", "refused"]);
});
