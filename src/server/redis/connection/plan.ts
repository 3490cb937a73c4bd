import { ByteWriter } from "../../../../protocol/cbor.ts";
import { decodeResult, encodeStep } from "../../../../protocol/client/call-codec.ts";
import { BATCH_KEYS_MAX, CALL_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn } from "../../../redis/command.ts";
import { errorText } from "../../../redis/errors.ts";
import { SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { CommandContext } from "../context.ts";
import { sendTranslation } from "../databases/database-scope.ts";
import { sizeOfStep } from "./step-size.ts";

/** Room for the longest CBOR header, which the writer reserves before each item. */
const HEADER_BYTES_MAX = 9;

/** Sends a command such as MGET, DEL or FLUSHDB as one request if its keys are in one Raft group, which makes it atomic. */
export function sendForSeveralKeys(
  context: CommandContext,
  command: Command,
  args: Arguments,
  position: number,
): void {
  const { server, database, protocolVersion } = context;
  const sendEach = (expectedBytes?: number): void =>
    sendTranslation(context, command.translate!, args, position, expectedBytes);
  const keys = keysIn(command, args);
  const bytes = sizeOfStep(args);
  // A larger command is divided into several requests, so that other clients are served meanwhile.
  const fits = keys.length !== 1 && keys.length <= BATCH_KEYS_MAX && bytes <= CALL_BYTES_MAX;
  if (
    !fits ||
    database?.mode === "quorum" ||
    !server.features.isActive(command.isWrite ? "effects" : "calls") ||
    server.cluster.groupsOf(database).groupOfKeys(keys) === SEVERAL_GROUPS
  ) {
    sendEach();
    return;
  }
  if (command.isWrite) {
    context.call(command, args, position);
    return;
  }
  const reply = (response: ClientResponse): void => {
    if (response.kind === "value" && response.value !== undefined) {
      const hasRoom = context.reserve(response.value.length);
      context.reserve(-response.value.length);
      const writer = context.begin(position);
      if (hasRoom) writer.raw(decodeResult(response.value).replies[0]!);
      else writer.error(context.tooManyBytes);
      context.end(position);
    } else if (response.kind === "error" && response.error === "TOO_LARGE")
      server.clock.endOfTurn(() => sendEach(VALUE_BYTES_MAX));
    else context.error(position, errorText(response));
  };
  const step = encodeStep(new ByteWriter(bytes + HEADER_BYTES_MAX), args);
  context.request(
    { kind: "query", key: keys[0]!, ...step, protocolVersion, consistency: "linearizable" },
    position,
    reply,
  );
}
