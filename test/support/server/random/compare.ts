import { expect } from "bun:test";
import type { Random } from "../../../../src/lib/prng.ts";
import { RawClient } from "../raw-client.ts";
import type { EventPair } from "./events.ts";
import { type Command, randomPipeline, randomSpreadPipeline } from "./pipeline.ts";
import { endOfReply, withoutTimes } from "./replies.ts";
import { SCRIPTS } from "./scripts.ts";

/** A connection to a real redis-server and one to ours, which get the same commands. */
export interface Pair {
  readonly theirs: RawClient;
  readonly ours: RawClient;
}

/** How many commands before a difference are shown. */
const SHOWN = 25;
/** What two servers may disagree on, by the names of the commands. */
const NORMALIZERS: readonly (readonly [names: RegExp, normalize: (reply: string) => string])[] = [
  [/^(XINFO|XPENDING|CLAIM)$/, withoutTimes],
  // Of a long time to live, only the number of digits is compared.
  [/^HP?TTL$/, (reply) => reply.replace(/(?<=\n:)\d{6,}/g, (digits) => "9".repeat(digits.length))],
  // Flotilla repeats at most 128 bytes of an unknown argument, and only valid UTF-8.
  [/^H(P?EXPIRE(AT)?|[GS]ETEX)$/, (reply) => reply.replace(/(unknown argument: [ -~]{0,128}).*/g, "$1")],
  // The order of these replies depends on Redis' hash tables.
  [
    /^(HGETALL|HKEYS|HVALS|[HSZ]SCAN|.RAND(FIELD|MEMBER)|SMEMBERS|SPOP|SINTER|SUNION|SDIFF)$/,
    (reply) => reply.split("\r\n").sort().join(),
  ],
];

/** `words`: those of the commands that the reply belongs to. */
function normalized(reply: string, words: readonly string[]): string {
  return NORMALIZERS.reduce(
    (text, [names, normalize]) => (words.some((word) => names.test(word)) ? normalize(text) : text),
    reply,
  );
}

/**
 * Sends random pipelines to a real redis-server and to ours, one after the other, and expects the same
 * replies, byte for byte. `version`: that of the protocol. `ourPorts`: one for each connection. With
 * `events`, it expects the same keyspace notifications too.
 */
export async function compareWithRedis(
  random: Random,
  version: string,
  redisPort: number,
  ourPorts: readonly number[],
  pipelines: number,
  database: "0" | "1" = "1",
  next = database === "0" ? randomSpreadPipeline : randomPipeline,
  events?: EventPair,
): Promise<void> {
  const pairs: Pair[] = [];
  for (const port of ourPorts) {
    const pair = { theirs: await RawClient.connect(redisPort), ours: await RawClient.connect(port) };
    const begin = [["HELLO", version], ["FLUSHALL"], ["SELECT", database]];
    await sendBoth(pair, [...begin, ...SCRIPTS.map((script) => ["SCRIPT", "LOAD", script])]);
    pairs.push(pair);
  }
  const history: string[] = [];
  const showHistory = (): void =>
    console.log(`the last commands, by connection:\n${history.slice(-SHOWN).join("\n")}`);
  for (let i = 0; i < pipelines; i++) {
    const at = random.below(pairs.length);
    const pipeline = next(random);
    const [expected, found] = await sendBoth(pairs[at]!, pipeline);
    for (const [j, command] of pipeline.entries()) {
      history.push(
        `${at}> ${command
          .map((argument) => JSON.stringify(argument.replace(/p{99,}/, "p..")))
          .join(" ")
          .slice(0, 300)}`,
      );
      if (found[j] === expected[j]) continue;
      const words = command[0] === "EXEC" ? pipeline.flat() : command;
      if (normalized(found[j]!, words) === normalized(expected[j]!, words)) continue;
      showHistory();
      expect(found[j]).toBe(expected[j]!);
    }
    if (events === undefined) continue;
    const [expectedEvents, foundEvents] = await events.take();
    if (!Bun.deepEquals(foundEvents, expectedEvents)) showHistory();
    expect(foundEvents).toEqual(expectedEvents);
  }
  for (const { theirs, ours } of pairs) {
    theirs.close();
    ours.close();
  }
}

/** Sends commands in one write to both servers, and returns their replies. */
export function sendBoth(
  { theirs, ours }: Pair,
  commands: readonly Command[],
): Promise<[theirs: string[], ours: string[]]> {
  return Promise.all([sendCommands(theirs, commands), sendCommands(ours, commands)]);
}

/** Sends commands in one write, and returns the reply to each. */
export async function sendCommands(client: RawClient, commands: readonly Command[]): Promise<string[]> {
  client.write(Buffer.concat(commands.map(encodeCommand)));
  const replies: string[] = [];
  while (replies.length < commands.length) {
    const end = await client.until(() => (client.over ? -1 : endOfReply(client.received, 0)));
    if (end < 0) throw new Error(`the connection ended; received: ${client.received.toString("latin1")}`);
    replies.push((await client.take(end)).toString("latin1"));
  }
  return replies;
}

/** A command as clients send it. Each character is a byte. */
function encodeCommand(args: Command): Uint8Array {
  const text = args.map((argument) => `$${argument.length}\r\n${argument}\r\n`).join("");
  return Buffer.from(`*${args.length}\r\n${text}`, "latin1");
}
