/** Commands and options that version 0.3.0 lacks, in a cluster that is upgraded from it. */
import { expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { TYPES_PORT } from "./released-collections.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

/** The key has the value `old`, so none of these may change it. */
const UNMET = ["SET k new IFEQ x", "SET k new IFNE old GET EX 100", "DELEX k IFEQ x", "DELIFEQ k x"].map(
  (line) => line.split(" "),
);

test.each(await releasedNodes([RELEASES[2]]))(
  "$version: an older leader never ignores a condition on a value",
  async ({ commit, main }) => {
    using data = await unpackReleased(commit, "types");
    await using nodes = new ReleasedCluster(data.path, { basePort: TYPES_PORT });
    await nodes.start(main);
    await nodes.upgrade(0);
    const client = await nodes.connect();
    const lead = async (node: string): Promise<void> => {
      for (const shard of (await client.topology()).groups!)
        await eventually(`${node} leads shard ${shard}`, () =>
          client.transferLeader(node, { shard }).then(() => true),
        );
    };
    await client.put("k", "old");
    using redis = await RespClient.connect(nodes.portOf(0));

    await lead("n2");
    for (const command of UNMET) {
      const script = ["EVAL", "return redis.call(unpack(ARGV))", "1", "k", ...command];
      const forms = [
        [command],
        [["PERSIST", "k"], command, command],
        [["MULTI"], command, ["EXEC"]],
        [script],
      ];
      for (const commands of forms) {
        const reply = (await redis.pipeline(commands)).at(-1);
        // A DELIFEQ on its own travels as a compare-and-set, which every version knows.
        expect(reply, `${commands}`).toMatch(command[0] === "DELIFEQ" ? /^(-|:0)/ : /^-/);
        expect(
          await redis.pipeline([
            ["GET", "k"],
            ["TTL", "k"],
          ]),
        ).toEqual(["$3\r\nold", ":-1"]);
      }
    }

    await lead("n1");
    expect(await redis.pipeline(UNMET)).toEqual(["$-1", "$3\r\nold", ":0", ":0"]);
    expect(await redis.call("SET", "k", "new", "IFEQ", "old")).toBe("+OK");
    await lead("n2");
    expect(await redis.call("GET", "k")).toBe("$3\r\nnew");
  },
);
