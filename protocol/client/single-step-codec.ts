/**
 * The single-step form of `call` and `query`, from version 0.2.0. `README.md` specifies it.
 * `src/routing/single-step-sender.ts` sends it, and `src/redis/runner/single-step.ts` executes it.
 */

import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { ByteWriter, CborReader } from "../cbor.ts";
import {
  type CallResult,
  type EncodedPipeline,
  isMultiBlock,
  type Pipeline,
  type PublishedMessage,
  readCommand,
  readMessage,
  type Step,
  watchedIn,
  watchList,
  writeList,
  writeMessage,
} from "./call-codec.ts";

const WATCH = utf8("watch");
/** The header of an array of three items. No reply begins with this byte. */
const MESSAGE = 0x83;

const scratch = new ByteWriter();

/** EVALSHA of one of `scripts` becomes EVAL. */
export function encodeStep(step: Step, scripts: Pipeline["scripts"] = []): EncodedPipeline {
  const isTransaction = isMultiBlock(step);
  if (isTransaction && step.watched.length > 0) writeList(scratch, [WATCH, ...watchList(step)]);
  for (const args of isTransaction ? step.commands : [step]) writeList(scratch, withText(args, scripts));
  const commands = scratch.copy();
  scratch.reset();
  return { commands, isTransaction, isPipeline: undefined };
}

/** Throws `ProtocolError` (BAD_REQUEST). */
export function decodeStep(request: EncodedPipeline): Step {
  const reader = new CborReader(request.commands);
  if (!request.isTransaction) return readCommand(reader);
  const commands = [];
  while (reader.remaining > 0) commands.push(readCommand(reader));
  const isWatching = commands.length > 0 && fromUtf8(commands[0]![0]!) === "watch";
  return { watched: isWatching ? watchedIn(commands.shift()!.slice(1)) : [], commands };
}

export function encodeStepResult(writer: ByteWriter, { replies, messages }: CallResult): void {
  for (const message of messages) writeMessage(writer, { ...message, step: undefined });
  writer.append(replies[0]!);
}

/** The result holds views of `bytes`. */
export function decodeStepResult(bytes: Uint8Array): CallResult {
  const reader = new CborReader(bytes);
  const messages: PublishedMessage[] = [];
  while (bytes[reader.position] === MESSAGE) messages.push(readMessage(reader));
  return { replies: [bytes.subarray(reader.position)], messages };
}

function withText(args: readonly Uint8Array[], scripts: Pipeline["scripts"]): readonly Uint8Array[] {
  const name = fromUtf8(args[0]!).toLowerCase();
  if (!name.startsWith("evalsha")) return args;
  const hash = fromUtf8(args[1]!).toLowerCase();
  const text = scripts.find(({ sha }) => sha === hash)?.text;
  return text === undefined ? args : [utf8(name.replace("sha", "")), text, ...args.slice(2)];
}
