import { describe, expect, test } from "bun:test";
import { parseLine, shellWord } from "./command-parser.ts";
import { COMMANDS } from "./commands.ts";
import { splitLine } from "./quoting.ts";

function parsed(line: string, surface: "cli" | "repl" = "repl") {
  const split = splitLine(line);
  if (split.kind === "malformed") throw new Error(split.message);
  return parseLine(split.words, surface);
}
const messageOf = (line: string): string => {
  const result = parsed(line);
  return result.kind === "usage" ? result.message : `not refused: ${result.kind}`;
};

test("every example in the help is valid", () => {
  for (const { name, examples } of COMMANDS) {
    expect(examples.length).toBeGreaterThan(0);
    for (const example of examples) {
      expect(parsed(example).kind).toBe("action");
      expect(example).toStartWith(name);
    }
  }
});

test("a mistyped command or option gets a suggestion", () => {
  expect(messageOf("gte x")).toBe("unknown command 'gte' (Did you mean get?). See help.");
  expect(messageOf("lrang jobs")).toBe("unknown command 'lrang' (Did you mean lrange?). See help.");
  expect(messageOf("scan --limt 3")).toBe(
    "unknown option '--limt' (Did you mean --limit?). Put -- before keys and values that begin with a dash. See help.",
  );
});

test("help on an unknown command, and a line without a command, are usage errors with help", () => {
  expect(messageOf("help gte")).toBe("unknown command 'gte' (Did you mean get?). See help.");
  expect(parsed("--addr 10.0.0.5:7001", "cli")).toMatchObject({
    kind: "usage",
    message: expect.stringContaining("Usage: flotilla"),
  });
});

test("missing and extra arguments are refused before any node is asked", () => {
  expect(messageOf("get")).toBe("missing required argument 'key'. See help.");
  expect(messageOf("get a b")).toStartWith("too many arguments for 'get'");
  expect(messageOf("mput a 1 b")).toBe("mput takes pairs of a key and a value: the last key has no value.");
  expect(messageOf("incr a x")).toBe('the number to add is "x", which is not a whole number.');
  expect(messageOf("scan --limit 0")).toBe("--limit is 0: it must be at least 1.");
  expect(messageOf("put a b --if-absent --if-present")).toBe(
    "--if-absent and --if-present exclude each other.",
  );
  expect(messageOf("cas a b")).toContain("the expected value and the new value");
  expect(messageOf("cas a b c --delete")).toContain("takes the key and the expected value:");
  expect(messageOf("cas a --if-absent --delete")).toContain("would change nothing");
});

test.each([
  ["keyspace change 1 --max-size 2 gb", "keyspace", "gb"],
  ["--json restore backup --prefix a --only-missing --since 2026-12-30 00:59", "restore", "00:59"],
  ["set k v --ttl 10 m", "put", "m"],
  ["doctor größe", "doctor", "größe"],
])("the error about %s names the extra word, and suggests quotes", (line, command, word) => {
  expect(parsed(line, "cli")).toEqual({
    kind: "usage",
    message: `too many arguments for '${command}': unexpected "${word}". Put quotes around a value with spaces. See help ${command}.`,
  });
});

test.each([
  "import redis://me:my hunter2 word@host",
  "import redis://host?password=my hunter2",
  "get k --user me hunter2",
])("the error about %s does not name a word that may belong to a password", (line) => {
  expect(parsed(line, "cli")).toEqual({
    kind: "usage",
    message: expect.stringMatching(/^too many arguments for '\w+'\. Put quotes/),
  });
});

test("a key may begin with a dash after -- or in quotes, and a number may be negative", () => {
  for (const line of ["put -- -a -b", 'put "-a" "--if-absent"', "incr a -5", 'scan --from "-a"']) {
    expect(parsed(line).kind).toBe("action");
  }
  expect(messageOf("put -a b")).toContain("Put -- before");
});

describe("help", () => {
  const helpOn = (line: string) => {
    const result = parsed(line);
    return result.kind === "text" ? result.text : "";
  };

  test("fits 80 columns", () => {
    const pages = [helpOn("help"), ...COMMANDS.map(({ name }) => helpOn(`help ${name}`))];
    const cli = parsed("--help", "cli");
    if (cli.kind === "text") pages.push(cli.text);
    expect(pages.flatMap((page) => page.split("\n")).filter((line) => line.length > 80)).toEqual([]);
  });

  test("lists all commands", () => {
    for (const { name } of COMMANDS) expect(helpOn("help")).toContain(`\n  ${name}`);
  });

  test("on a command shows its arguments and examples", () => {
    expect(`\n${helpOn("help put")}\n`).toMatchInlineSnapshot(`
      "
      Usage: put|set [options] <key> <value>

      set the value of a key

      Arguments:
        key                    the key
        value                  the value; "-" is standard input, except in the prompt

      Options:
        --if-absent            write only if the key does not exist
        --if-present           write only if the key exists
        --ttl <time>           the key expires after this time: 500ms, 10s, 5m, 2h, 1d
        --consistency <level>  in a leaderless keyspace, how many replicas must
                               answer: one, quorum, all or a number
        -h, --help             print this help

      Examples:
        put user:1 Ada
        put "a key" "line\\nbreak"
        put lock me --if-absent --ttl 10s

      For the Redis command SET, see help redis set.
      "
    `);
  });

  test("of bun run cli lists the exit codes", () => {
    const result = parsed("--help", "cli");
    expect(result.kind === "text" && result.text).toContain("Exit codes:\n  0  done\n  1  a negative result");
  });
});

test("the options of bun run cli may stand anywhere, and the REPL has none of them", () => {
  for (const words of [
    ["--json", "get", "a"],
    ["get", "a", "--json"],
    ["get", "--json", "a"],
  ]) {
    const result = parseLine(words.map(shellWord), "cli");
    expect(result.kind === "action" && result.settings).toEqual({ json: true });
  }
  expect(messageOf("get a --json")).toContain("unknown option '--json'");
});
