/**
 * Every command of the table, with arguments that make it expensive: the node keeps serving other clients,
 * within bounded memory.
 */
import { describe, expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { IS_NIGHTLY } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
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

const MALFORMED = /^-ERR (syntax error|wrong number of arguments|unknown argument)/;

const cluster = sharedCluster({
  nodes: 1,
  shards: "default",
  // The lower limit shortens the test. It finds the same faults: work that no limit ends.
  flags: ["--command-cpu-ms", "300"],
  // A node that keeps freed memory avoids most page faults of large values, but that hides some growth.
  wrappers: IS_NIGHTLY ? {} : { n1: ["env", "MIMALLOC_PURGE_DELAY=10000"] },
});
const SEED = testSeed("work limits");
/** Only the nightly run sends every variant. Other runs send the unchanged sample and half of the rest. */
const isChosen = (_: unknown, at: number): boolean => IS_NIGHTLY || at === 0 || (at + SEED) % 2 === 0;
/** The requests that were refused for their syntax. Only the nightly run repeats them with the next shape. */
const malformed = new Set<string>();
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
      const replies = await eventually("the node accepts the keys", async () => {
        const replies = await client.pipeline(commands);
        return !replies.some((reply) => reply.startsWith("-TRYAGAIN")) && replies;
      });
      expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
    }

    const relevant = samples
      .filter(({ keyUses, command }) => shape === "large" || keyUses.length > 0 || command.isRead)
      .filter((sample) => !skipsShape(sample, shape));
    test.each(relevant.map((sample) => [sample.text, sample] as const))("%s", async (_text, sample) => {
      const { nodes } = cluster();
      const { isWrite, name, row } = sample.command;
      using client = await RespClient.connect(nodes[0]!.port);
      if (row.group === "scripting") await client.pipeline(LOAD_SAMPLE_CODE);
      // XREADGROUP changes the keys that it reads.
      const sources = KEYS.filter((_, at) => sample.keyUses[at] === "read" && name !== "xreadgroup");
      const excesses: string[] = [];
      for (const { change, words } of heavyCommands(sample, KEYS, shape).filter(isChosen)) {
        const request = `${sample.text}: ${change}`;
        if (malformed.has(request) && !IS_NIGHTLY) continue;
        // A command that names no key, such as SCAN, may use both.
        const named = KEYS.filter((key) => words.includes(key));
        const keys = named.length > 0 ? named : KEYS;
        await prepare(client, keys);
        const { reply, stallMs, growthBytes } = await costOf(nodes, words, "impatient");
        // The node may fetch repeated keys before it checks the syntax, so their shape matters.
        if (MALFORMED.test(reply ?? "") && !/^argument \d+ repeated/.test(change)) malformed.add(request);
        if (isWrite && !reply?.startsWith("-"))
          for (const key of keys) if (!sources.includes(key)) changed.add(key);
        isCreated = !name.startsWith("flush");
        if (stallMs > STALL_MS_MAX) excesses.push(`${change}: ${Math.round(stallMs)} ms`);
        if (growthBytes > GROWTH_BYTES_MAX) excesses.push(`${change}: ${growthBytes} bytes`);
        if (reply?.includes("internal")) excesses.push(`${change}: ${reply}`);
      }
      expect(excesses).toEqual([]);
    });
  });
});
