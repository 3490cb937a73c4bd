/**
 * Publish and subscribe. A message reaches the subscribers on all nodes, whichever node it was published on.
 */

import type { Channels, PublishedMessage } from "../../../../protocol/client/call-codec.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { bytesOfName, nameOfBytes, utf8 } from "../../../lib/bytes.ts";
import { escapeGlob } from "../../../lib/glob.ts";
import { USE } from "../../../memory/uses.ts";
import { type Arguments, shownText } from "../../../redis/arguments.ts";
import { CommandError, errorText, LOADING, OUT_OF_MEMORY, wrongSubcommand } from "../../../redis/errors.ts";
import { keyAt, keysFrom } from "../../../redis/key-specs.ts";
import { writeItems } from "../../../redis/reply.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { namesSentinelEvents } from "../sentinel/sentinel-events.ts";
import { readCounts } from "./subscription-lists.ts";
import { bytesOfSubscription, type Topic } from "./subscriptions.ts";

export const PUBSUB_COMMANDS: readonly CommandRow[] = [
  subscribeCommand("subscribe", "channels", "channel", "Receives the messages to channels."),
  subscribeCommand(
    "psubscribe",
    "patterns",
    "pattern:pattern",
    "Receives the messages to all channels that match.",
  ),
  {
    ...subscribeCommand(
      "ssubscribe",
      "shardChannels",
      "shardchannel",
      "Receives the messages to shard channels.",
    ),
    keys: [keysFrom(1, 1, "not_key")],
  },
  unsubscribeCommand(
    "unsubscribe",
    "channels",
    "channel",
    "Ends subscriptions to channels; without arguments, to all.",
  ),
  unsubscribeCommand(
    "punsubscribe",
    "patterns",
    "pattern:pattern",
    "Ends subscriptions to patterns; without arguments, to all.",
  ),
  {
    ...unsubscribeCommand(
      "sunsubscribe",
      "shardChannels",
      "shardchannel",
      "Ends subscriptions to shard channels; without arguments, to all.",
    ),
    keys: [keysFrom(1, 1, "not_key")],
  },
  publishCommand(
    "publish",
    "channels",
    "channel",
    "Sends a message to the subscribers of a channel on all nodes, and returns their number.",
  ),
  {
    ...publishCommand(
      "spublish",
      "shardChannels",
      "shardchannel",
      "The same as PUBLISH, for a shard channel.",
    ),
    keys: [keyAt(1, "not_key")],
  },
  {
    name: "pubsub",
    arity: -2,
    flags: [],
    summary: "Commands about subscriptions.",
    differences: [
      "These commands cover the subscribers on all nodes. With `--redirect moved`, they cover only " +
        "the node that you are connected to.",
      "Nodes that are unreachable are left out, without an error. If a node is overloaded, the command " +
        "fails with `TRYAGAIN`.",
      "In a script, these commands count only the subscribers on the node that runs the script.",
    ],
    subcommands: [
      listCommand("channels", "channels", "Returns the channels that have subscribers."),
      countCommand("numsub", "channels", "channel", "Returns the number of subscribers of each channel."),
      {
        name: "numpat",
        arity: 2,
        flags: ["pubsub", "loading", "stale"],
        summary: "Returns the number of patterns that have subscribers.",
        run: (context, _args, position) =>
          countSubscribers(context, position, "patterns", ALL, (counts) => {
            context.begin(position).integer(counts.size);
            context.end(position);
          }),
        answer: ({ subscriptions }, _args, reply) => reply.integer(subscriptions.size("patterns")),
      },
      listCommand("shardchannels", "shardChannels", "Returns the shard channels that have subscribers."),
      countCommand(
        "shardnumsub",
        "shardChannels",
        "shardchannel",
        "Returns the number of subscribers of each shard channel.",
      ),
    ],
  },
];

const ALL = utf8("*");
const NOTHING = new Uint8Array(0);
/**
 * These commands have no rollback, so the limit of CPU time cannot end them. This many names take less than a
 * second.
 */
const NAMES_MAX = 200_000;

function subscribeCommand(name: string, topic: Topic, syntax: string, summary: string): CommandRow {
  return {
    name,
    arity: -2,
    flags: ["pubsub", "noscript", "loading", "stale"],
    isBarrier: true,
    summary,
    syntax: `${syntax} ...`,
    run: (context, args, position) => {
      const { subscriptions, keyNotifications, lostMessages, sharing, vacancies } = context.server;
      const names = args.slice(1);
      if (names.length > NAMES_MAX) return context.error(position, tooManyNames(name));
      const bytes = names.reduce(
        (sum, one) => sum + bytesOfSubscription(one),
        subscriptions.bytesOf(context),
      );
      if (!context.memory.keep(USE.subscriptions, bytes)) return context.error(position, OUT_OF_MEMORY);
      lostMessages.subscribing(context);
      const counts = names.map((one) => {
        subscriptions.add(topic, one, context);
        return countOf(context, topic);
      });
      const confirm = (): void => {
        const writer = context.begin(position);
        for (const [i, one] of names.entries()) writeChange(writer, name, one, counts[i]!);
        context.isSubscribed = true;
        context.end(position);
      };
      // Once the events of keys are confirmed, the client may count on them, and on the cluster's classes.
      const follow = (): void => sharing.whenConnected(() => keyNotifications.follow(confirm));
      const proceed = (): void => {
        if (!names.some((one) => keyNotifications.isAboutKeys(topic, one))) confirm();
        // A loading node does not know its peers yet. It does once the feed of events is ready.
        else if (context.server.isLoading) keyNotifications.follow(follow);
        else follow();
      };
      if (vacancies.subscribed(proceed)) proceed();
      else context.pushAfter(position);
    },
  };
}

function unsubscribeCommand(name: string, topic: Topic, syntax: string, summary: string): CommandRow {
  return {
    name,
    arity: -1,
    flags: ["pubsub", "noscript", "loading", "stale"],
    isBarrier: true,
    summary,
    syntax: `[${syntax} ...]`,
    run: (context, args, position) => {
      const { subscriptions, keyNotifications } = context.server;
      if (args.length - 1 > NAMES_MAX) return context.error(position, tooManyNames(name));
      const names = args.length > 1 ? args.slice(1) : subscriptions.namesOf(topic, context);
      const writer = context.begin(position);
      for (const one of names) {
        subscriptions.remove(topic, one, context);
        writeChange(writer, name, one, countOf(context, topic));
      }
      if (names.length === 0) writeChange(writer, name, undefined, countOf(context, topic));
      context.isSubscribed = subscriptions.has(context);
      context.end(position);
      if (names.some((one) => keyNotifications.isAboutKeys(topic, one))) keyNotifications.review();
    },
  };
}

function tooManyNames(command: string): string {
  return `ERR ${command.toUpperCase()} takes at most ${NAMES_MAX} names`;
}

/** Confirms a changed subscription. `count`: what the client has then. */
function writeChange(writer: RespWriter, word: string, name: Uint8Array | undefined, count: number): void {
  writer.pushHeader(3);
  writer.text(word);
  if (name === undefined) writer.nullBulk();
  else writer.bulk(name);
  writer.integer(count);
}

/** The client's subscriptions: channels and patterns are counted together. */
function countOf(context: CommandContext, topic: Topic): number {
  const { subscriptions } = context.server;
  return topic === "shardChannels"
    ? subscriptions.countOf("shardChannels", context)
    : subscriptions.countOf("channels", context) + subscriptions.countOf("patterns", context);
}

function publishCommand(name: string, topic: Channels, syntax: string, summary: string): CommandRow {
  return {
    name,
    arity: 3,
    flags: ["pubsub", "loading", "stale", "fast"],
    publishes: true,
    summary,
    differences: [
      "In a script, the reply counts only the subscribers on the leader's node, although " +
        "all subscribers get the message.",
      ...(topic === "channels"
        ? ["The command refuses the channels of Sentinel's events, such as `+switch-master` and `+sdown`."]
        : []),
    ],
    syntax: `${syntax} message`,
    run: (context, args, position) => {
      // A loading node does not know the other nodes, whose subscribers would miss the message.
      if (context.server.isLoading) throw new CommandError(LOADING);
      context.server.publisher.publish(messageOf(topic, args), (count) => {
        const writer = context.begin(position);
        if (typeof count === "number") writer.integer(count);
        else writer.error(errorText(count));
        context.end(position);
      });
    },
    execute: (_transaction, args, reply, environment) =>
      reply.integer(environment.publish(messageOf(topic, args))),
  };
}

/** Sentinel clients trust the events, so a client that could publish them could name a false master. */
function messageOf(topic: Channels, args: Arguments): PublishedMessage {
  const channel = args[1]!;
  if (topic === "channels" && namesSentinelEvents(channel))
    throw new CommandError(
      `ERR only the nodes publish to '${shownText(channel)}', a channel of Sentinel; use another channel`,
    );
  return { topic, channel, content: args[2]! };
}

function listCommand(name: string, topic: Topic, summary: string): CommandRow {
  return {
    name,
    arity: -2,
    flags: ["pubsub", "loading", "stale"],
    summary,
    syntax: "[pattern:pattern]",
    run: (context, args, position) => {
      countSubscribers(context, position, topic, patternOf(args), (counts) => {
        context.list(position, Array.from(counts.keys(), bytesOfName), 0);
      });
    },
    answer: ({ subscriptions }, args, reply) =>
      writeItems(
        reply,
        subscriptions.list(topic, patternOf(args)).map(([channel]) => channel),
      ),
  };
}

function patternOf(args: Arguments): Uint8Array {
  if (args.length > 3) throw new CommandError(wrongSubcommand("PUBSUB", shownText(args[1]!)));
  return args[2] ?? ALL;
}

function countCommand(name: string, topic: Topic, argument: string, summary: string): CommandRow {
  return {
    name,
    arity: -2,
    flags: ["pubsub", "loading", "stale"],
    summary,
    syntax: `[${argument} ...]`,
    run: (context, args, position) => countEach(context, args, position, topic),
    answer: ({ subscriptions }, args, reply) => {
      reply.arrayHeader(2 * (args.length - 2));
      for (const channel of args.slice(2)) {
        reply.bulk(channel);
        reply.integer(subscriptions.list(topic, escapeGlob(channel))[0]?.[1] ?? 0);
      }
    },
  };
}

function countEach(context: CommandContext, args: Arguments, position: number, topic: Topic): void {
  const channels = args.slice(2);
  const counts: number[] = [];
  // One more than the channels, until all were asked about.
  let missing = channels.length + 1;
  let refusal: string | undefined;
  const arrived = (error?: string): void => {
    refusal ??= error;
    missing--;
    if (missing > 0) return;
    if (refusal !== undefined) {
      context.error(position, refusal);
      return;
    }
    const writer = context.begin(position);
    writer.arrayHeader(2 * channels.length);
    for (const [i, channel] of channels.entries()) {
      writer.bulk(channel);
      writer.integer(counts[i]!);
    }
    context.end(position);
  };
  for (const [i, channel] of channels.entries()) {
    context.server.work.chargeBytes(channel.length);
    const counted = (found: ReadonlyMap<string, number>): void => {
      counts[i] = found.values().next().value ?? 0;
      arrived();
    };
    countSubscribers(context, position, topic, escapeGlob(channel), counted, arrived);
  }
  arrived();
}

/**
 * Counts the subscribers of everything that matches the glob `pattern`, on all nodes. Cluster clients ask
 * each node themselves, so they get the counts of this one, as from Redis Cluster. The names have one
 * character for each byte. If another node refuses the work, `fail` gets its error, and by default replies
 * with it.
 */
function countSubscribers(
  context: CommandContext,
  position: number,
  topic: Topic,
  pattern: Uint8Array,
  done: (counts: ReadonlyMap<string, number>) => void,
  fail = (refusal: string): void => context.error(position, refusal),
): void {
  const { server } = context;
  const counts = new Map<string, number>();
  const add = (name: Uint8Array, count: number): void => {
    const text = nameOfBytes(name);
    counts.set(text, (counts.get(text) ?? 0) + count);
  };
  for (const [name, count] of server.subscriptions.list(topic, pattern)) add(name, count);
  let refusal: string | undefined;
  const collect = (response: ClientResponse): void => {
    if (response.kind === "error" && (response.error === "TOO_LARGE" || response.error === "OVERLOADED"))
      refusal = errorText(response);
    else readCounts(response, add);
  };
  const finish = (): void => (refusal === undefined ? done(counts) : fail(refusal));
  if (server.redirect === "moved") finish();
  else server.rounds.gather({ subject: topic, name: pattern, content: NOTHING }, collect, finish);
}
