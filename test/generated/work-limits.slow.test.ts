/**
 * Every command of the table, with arguments that make it expensive: the node keeps serving other clients,
 * within bounded memory.
 */
import { describe, expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { costOf } from "../support/watched-command.ts";
import { COMMAND_SAMPLES, LOAD_SAMPLE_CODE } from "./command-samples.ts";
import { heavyCommands, heavyKey, SHAPES, skipsShape } from "./heavy-commands.ts";

const STALL_MS_MAX = 1000;
const GROWTH_BYTES_MAX = 512 * 1024 * 1024;
const KEYS = ["{k}1", "{k}2"] as const;
/** These would stop the node, or the client that sends PING. */
const DISRUPTIVE = /^(shutdown|client\|pause)$/;

// The lower limit shortens the test. It finds the same faults: work that no limit ends.
const cluster = sharedCluster({ nodes: 1, shards: "default", flags: ["--command-cpu-ms", "300"] });
const SAMPLES = COMMAND_SAMPLES.filter(({ command }) => !DISRUPTIVE.test(command.name));

describe.each([...Map.groupBy(SAMPLES, ({ type }) => type)])("keys of type %s", (type, samples) => {
  describe.each([...SHAPES])("with %s elements", (shape) => {
    let isCreated = false;
    /**
     * The keys that may differ from their template. A copy writes many megabytes, so it waits until it is
     * needed.
     */
    let changed = new Set<string>(KEYS);

    async function prepare(client: RespClient, keys: readonly string[]): Promise<void> {
      if (!isCreated) changed = new Set(KEYS);
      const commands = [
        ...(isCreated ? [] : [["FLUSHALL"], ...heavyKey(type, shape, "{k}template")]),
        ...keys.filter((key) => changed.delete(key)).map((key) => ["COPY", "{k}template", key, "REPLACE"]),
      ];
      // So many large writes may outrun the disk.
      const replies = await eventually("the node accepts the keys", 60_000, async () => {
        const replies = await client.pipeline(commands);
        return !replies.some((reply) => reply.startsWith("-TRYAGAIN")) && replies;
      });
      expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
    }

    const relevant = samples
      .filter(({ keyUses, command }) => shape === "large" || keyUses.length > 0 || command.isRead)
      .filter((sample) => !skipsShape(sample, shape));
    test.each(relevant.map((sample) => [sample.text, sample] as const))(
      "%s",
      async (_text, sample) => {
        const { nodes } = cluster();
        const { isWrite, name, row } = sample.command;
        using client = await RespClient.connect(nodes[0]!.port);
        if (row.group === "scripting") await client.pipeline(LOAD_SAMPLE_CODE);
        const excesses: string[] = [];
        for (const { change, words } of heavyCommands(sample, KEYS, shape)) {
          // A command that names no key, such as SCAN, may use both.
          const named = KEYS.filter((key) => words.includes(key));
          const keys = named.length > 0 ? named : KEYS;
          await prepare(client, keys);
          const { reply, stallMs, growthBytes } = await costOf(nodes, words, "impatient");
          if (isWrite && !reply?.startsWith("-")) for (const key of keys) changed.add(key);
          isCreated = !name.startsWith("flush");
          if (stallMs > STALL_MS_MAX) excesses.push(`${change}: ${Math.round(stallMs)} ms`);
          if (growthBytes > GROWTH_BYTES_MAX) excesses.push(`${change}: ${growthBytes} bytes`);
          if (reply?.includes("internal")) excesses.push(`${change}: ${reply}`);
        }
        expect(excesses).toEqual([]);
      },
      120_000,
    );
  });
});
