/** A full keyspace accepts a transaction or script exactly if it makes the keyspace smaller. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { connect } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";
import { type ColdNode, startColdNodes } from "../support/server/cold-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const OOM = "-OOM ";
const text = (bytes: number): string => "v".repeat(bytes);
const FIELDS = Array.from({ length: 100 }, (_, i) => [`field${i}`, text(100)]).flat();

/** The name of a case, its commands, and whether they run. `$` stands for a prefix of the case's own keys. */
const CASES: readonly (readonly [string, string[][], boolean])[] = [
  [
    "deletes a hash, then adds an event",
    [
      ["DEL", "$hash"],
      ["XADD", "$events", "1-1", "a", "b"],
    ],
    true,
  ],
  [
    "adds an event, then deletes a string",
    [
      ["XADD", "$events", "1-1", "a", "b"],
      ["DEL", "$string"],
    ],
    true,
  ],
  ["shortens a string", [["SET", "$string", text(999)]], true],
  [
    "trims a list and extends it",
    [
      ["LTRIM", "$list", "0", "9"],
      ["RPUSH", "$list", text(100)],
    ],
    true,
  ],
  [
    "removes a field of a hash with pages, and adds less",
    [
      ["HDEL", "$hash", "field50"],
      ["SET", "$events", text(60)],
    ],
    true,
  ],
  [
    "pops an element of a list with pages, and adds less",
    [
      ["RPOP", "$list"],
      ["SET", "$events", text(60)],
    ],
    true,
  ],
  [
    "adds a page to a list, and deletes a little more",
    [
      ["RPUSH", "$short", text(400), text(400)],
      ["DEL", "$string"],
    ],
    true,
  ],
  [
    "replaces a list with a slightly shorter string",
    [
      ["DEL", "$list"],
      ["SET", "$events", text(11_000)],
    ],
    true,
  ],
  [
    "replaces a list with a slightly longer string",
    [
      ["DEL", "$list"],
      ["SET", "$events", text(12_000)],
    ],
    false,
  ],
  [
    "trims pages off a list, and adds a little less",
    [
      ["LTRIM", "$list", "100", "-1"],
      ["SET", "$events", text(5400)],
    ],
    true,
  ],
  [
    "trims pages off a list, and adds a little more",
    [
      ["LTRIM", "$list", "100", "-1"],
      ["SET", "$events", text(6000)],
    ],
    false,
  ],
  [
    "adds more within a page than it deletes",
    [
      ["SET", "$string", text(990)],
      ["HSET", "$hash", "field50", text(150)],
    ],
    false,
  ],
  [
    "copies a list, and deletes less",
    [
      ["COPY", "$list", "$events"],
      ["DEL", "$string"],
    ],
    false,
  ],
  [
    "adds more than it deletes",
    [
      ["DEL", "$string"],
      ["SET", "$events", text(1001)],
    ],
    false,
  ],
  [
    "deletes what it has added",
    [
      ["SET", "$events", text(5000)],
      ["DEL", "$events"],
      ["APPEND", "$string", "v"],
    ],
    false,
  ],
  [
    "deletes a missing key",
    [
      ["DEL", "$events"],
      ["HSET", "$hash", "new", text(5000)],
    ],
    false,
  ],
];
const SCRIPT = "for _, args in ipairs(cjson.decode(ARGV[1])) do redis.pcall(unpack(args)) end return 1";
const PATHS: Readonly<Record<string, (commands: string[][]) => string[][]>> = {
  transaction: (commands) => [["MULTI"], ...commands, ["EXEC"]],
  script: (commands) => [["EVAL", SCRIPT, "0", JSON.stringify(commands)]],
};
const RUNS = Object.keys(PATHS).flatMap((path) =>
  CASES.map(([name, commands, isAccepted], i) => ({
    path,
    name,
    commands,
    isAccepted,
    prefix: `${path}${i}`,
  })),
);

describe.each([1, 4])("with %d groups", (groups) => {
  let node: ColdNode;
  let client: RespClient;

  beforeAll(async () => {
    [node] = (await startColdNodes(1, { shards: 4, groups })) as [ColdNode];
    client = await RespClient.connect(node.memory.port);
    const ballast = Array.from({ length: 40 }, (_, i) => ["SET", `ballast${i}`, text(1000)]);
    await client.pipeline([
      ...ballast,
      ...RUNS.flatMap(({ prefix }) => [
        ["SET", `${prefix}string`, text(1000)],
        ["HSET", `${prefix}hash`, ...FIELDS],
        ["RPUSH", `${prefix}list`, ...FIELDS],
        ["RPUSH", `${prefix}short`, ...Array.from({ length: 4 }, () => text(400))],
      ]),
    ]);
    const admin = await connect({ addresses: [`127.0.0.1:${node.memory.port}`] });
    await admin.limitKeyspace("0", { bytes: 4096, whenFull: "refuse" });
    admin.close();
    await eventually("all groups are full", async () =>
      (await client.pipeline(ballast)).every((reply) => reply.startsWith(OOM)),
    );
    await node.chill();
  });
  afterAll(async () => {
    client.raw.close();
    await node.memory.node.stop();
  });

  test.each(RUNS)("a $path that $name", async ({ path, commands, isAccepted, prefix }) => {
    const own = commands.map((args) => args.map((argument) => argument.replace("$", prefix)));
    const dumps = (): Promise<string[]> => client.pipeline(own.map(([, key]) => ["DUMP", key!]));
    const before = await dumps();
    await node.chill();
    const reply = (await client.pipeline(PATHS[path]!(own))).at(-1)!;
    expect(reply).toMatch(isAccepted ? /^[*:]/ : new RegExp(`^${OOM}`));
    expect((await dumps()).map((dump, i) => dump !== before[i])).toEqual(own.map(() => isAccepted));
  });
});

describe("steps that move data into a full group", () => {
  const SHARE = 32 * 1024;
  const [from, to] = [0, 1].map(
    (shard) =>
      Array.from({ length: 99 }, (_, i) => `{${i}}`).find(
        (tag) => shardOfSlot(slotOf(Buffer.from(tag)), 4) === shard,
      )!,
  );

  test.each([
    ["a full group", 40],
    ["a group with room", 1],
  ])("from %s stop after a tenth, until that group has shrunk", async (_name, backlog) => {
    const [node] = (await startColdNodes(1, { shards: 4, groups: 4 })) as [ColdNode];
    try {
      using client = await RespClient.connect(node.memory.port);
      const fill = (prefix: string, length: number): Promise<string[]> =>
        client.pipeline(Array.from({ length }, (_, i) => ["SET", `${prefix}${i}`, text(1000)]));
      await fill(`${from}backlog`, backlog);
      await fill(`${to}ballast`, 50);
      await client.call("SET", `${from}job`, text(1000));
      const admin = await connect({ addresses: [`127.0.0.1:${node.memory.port}`] });
      await admin.limitKeyspace("0", { bytes: 4 * SHARE, whenFull: "refuse" });
      admin.close();
      await eventually("the group is full", async () => (await fill(`${to}ballast`, 1))[0]!.startsWith(OOM));

      let moved = 0;
      const move = async (): Promise<string> => {
        const set = ["SET", `${to}done${moved}`, text(900)];
        return (await client.pipeline(PATHS.transaction!([["DEL", `${from}job`], set]))).at(-1)!;
      };
      for (; moved < 30 && !(await move()).startsWith(OOM); moved++)
        await client.call(
          "EVAL",
          "#!lua flags=allow-oom\nredis.call('SET', KEYS[1], ARGV[1])",
          "1",
          `${from}job`,
          text(1000),
        );
      // A tenth of 50 keys, and the step that crosses the line. The group may learn of a step one step late.
      expect(moved).toBeOneOf([6, 7]);

      await client.call("DEL", `${to}done0`, `${to}done1`, `${to}done2`);
      expect(await move()).toStartWith("*2");
    } finally {
      await node.memory.node.stop();
    }
  });
});
