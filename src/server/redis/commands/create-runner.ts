import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { Clock, Log } from "../../../env/env.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { LogQuota } from "../../../lib/log-quota.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../net/limits.ts";
import { failureResponse } from "../../../net/request-failure.ts";
import type { Execute } from "../../../redis/command.ts";
import { findFieldExpiryCommand } from "../../../redis/commands/field-expiry-step.ts";
import { findSeriesStep } from "../../../redis/commands/series-step.ts";
import { findSettleCommand } from "../../../redis/commands/settle-step.ts";
import { findVersionedRead } from "../../../redis/commands/versioned-reads.ts";
import { REDIS_CONSTANTS } from "../../../redis/lua/redis-library.ts";
import { SCRIPT_LIMITS, type ScriptCompilation, type ScriptLog } from "../../../redis/lua/script-limits.ts";
import { RedisRunner } from "../../../redis/runner/runner.ts";
import type { ServerContext } from "../context.ts";
import { currentInfo } from "../diagnostics/server-commands.ts";
import { COMMANDS, findCommand } from "./command-table.ts";
import type { Command } from "./server-command.ts";

const NO_BYTES = new Uint8Array(0);
/**
 * The work, in bytes, that a script is charged for a command such as PUBSUB CHANNELS. These commands can be
 * slow, so the charge is high enough to make the work meter check the script's time limit every time.
 */
const ANSWER_BYTES = 256 * 1024;
/** The share of the node's account that compiled scripts may take. */
const COMPILED_SHARE = 1 / 8;
const SCRIPT_LOGGED = "a script has called redis.log";
const SCRIPT_LINES_PER_MINUTE = 600;

export interface ScriptSettings {
  readonly compileScripts: ScriptCompilation;
}

/**
 * Creates the runner that executes Redis commands on this node's replicas. It shares cursors, monitors and
 * statistics with the node's connections.
 */
export function createRunner(server: ServerContext, log: Log, settings: ScriptSettings): RedisRunner {
  const { access, clock, cursors, monitors, subscriptions } = server;
  const commands = new Map(COMMANDS.map((command) => [command, withAnswers(command, server)]));
  return new RedisRunner({
    access,
    clock,
    idleClock: server.time.pauses.excludedFrom(clock),
    log,
    time: server.time,
    cursors,
    stepLimits: server.stepLimits,
    scriptLimits: {
      ...SCRIPT_LIMITS,
      log: scriptLog(log, clock),
      compilation: settings.compileScripts,
      compiledBytesMax: Math.min(SCRIPT_LIMITS.compiledBytesMax, COMPILED_SHARE * server.memory.maxBytes),
      memory: () => server.stepLimits(),
    },
    random: server.random,
    // The reply may go to the cluster's smallest node.
    replyBytesMax: () =>
      Math.min(
        server.limits.gatherBytesMax,
        Math.max(DEFAULT_SERVER_LIMITS.gatherBytesMax, server.stepLimits().stepBytesMax),
      ),
    memory: server.memory,
    vectorCodes: server.vectorCodes,
    partBytes: server.limits.replyBytesPause / 4,
    wake: ({ node, client }, done) => {
      const reply = (_id: number, response: ClientResponse): void =>
        done(response.kind !== "boolean" ? "unreachable" : response.value ? "waking" : "gone");
      const name = utf8(String(client));
      server.handler.execute(
        { kind: "redisClients", node, subject: "wake", name, content: NO_BYTES },
        { reply },
        0,
        "forward",
      );
    },
    keyEvents: server.keyEvents,
    statistics: server.times,
    findCommand: (name) => {
      const command = findCommand(name);
      return command
        ? commands.get(command)
        : (findVersionedRead(name) ??
            findFieldExpiryCommand(name) ??
            findSettleCommand(name) ??
            findSeriesStep(name));
    },
    monitor: (command, args, name) => monitors.show(command, args, { remote: "lua", database: { name } }),
    isMonitored: () => monitors.areWatching,
    isIndexed: (id) => server.knownIndexes().some(({ keyspace }) => keyspace === id),
    receiversOf: ({ topic, channel }) => subscriptions.receiversOf(topic, channel),
    info: (sections, database) => currentInfo(server, sections, database),
    failureResponse: (error) => failureResponse(error, log),
  });
}

function scriptLog(log: Log, clock: Clock): ScriptLog {
  const quota = new LogQuota({
    clock,
    linesMax: SCRIPT_LINES_PER_MINUTE,
    periodMs: 60_000,
    report: (message, omitted) => log.info(message, { omitted }),
  });
  return (level, text) => {
    if (level < REDIS_CONSTANTS.LOG_NOTICE) log.debug(SCRIPT_LOGGED, { text });
    else if (quota.take(SCRIPT_LOGGED))
      log[level === REDIS_CONSTANTS.LOG_WARNING ? "warn" : "info"](SCRIPT_LOGGED, { text });
  };
}

/** Lets scripts call a command that replies from the node's own state, such as PUBSUB CHANNELS. */
function withAnswers(command: Command, server: ServerContext): Command {
  const { answer } = command.row;
  if (answer !== undefined) {
    const execute: Execute = (_transaction, args, reply, { work }) => {
      answer(server, args, reply);
      work.chargeBytes(ANSWER_BYTES);
    };
    return { ...command, isScriptable: true, execute };
  }
  if (command.subcommands.size === 0) return command;
  const subcommands = Array.from(
    command.subcommands,
    ([name, one]) => [name, withAnswers(one, server)] as const,
  );
  return { ...command, subcommands: new Map(subcommands) };
}
