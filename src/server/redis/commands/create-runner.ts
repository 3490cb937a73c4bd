import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { CommandRunner } from "../../../data/command-runner.ts";
import type { Log } from "../../../env/env.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { seededRandom } from "../../../lib/prng.ts";
import { failureResponse } from "../../../net/request-failure.ts";
import { findCopyStep } from "../../../redis/commands/copy-steps.ts";
import { findVersionedRead } from "../../../redis/commands/versioned-reads.ts";
import { RedisRunner } from "../../../redis/runner/runner.ts";
import type { ServerContext } from "../context.ts";
import { currentInfo } from "../diagnostics/server-commands.ts";
import { findCommand } from "./command-table.ts";

const NO_BYTES = new Uint8Array(0);

/** The runner for the shards of a node. It shares cursors, monitors and statistics with the node's connections. */
export function createRunner(server: ServerContext, log: Log): CommandRunner {
  const { access, clock, cursors, monitors, subscriptions } = server;
  return new RedisRunner({
    access,
    clock,
    cursors,
    features: server.features,
    // Nodes that start in the same millisecond must not share a sequence.
    random: seededRandom(Bun.hash.crc32(`${server.info.node} ${clock.wallMs()}`)),
    replyBytesMax: server.limits.gatherBytesMax,
    pausedBytesMax: server.limits.heldBytesMax / 2,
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
    findCommand: (name) => findCommand(name) ?? findCopyStep(name) ?? findVersionedRead(name),
    monitor: (command, args, name) => {
      if (monitors.areWatching) monitors.show(command, args, { remote: "lua", database: { name } });
    },
    receiversOf: ({ topic, channel }) => subscriptions.receiversOf(topic, channel),
    info: (sections) => currentInfo(server, sections),
    failureResponse: (error) => failureResponse(error, log),
  });
}
