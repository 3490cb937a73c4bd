import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import type { ShardScope } from "../../data/transaction.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, keysIn } from "../command.ts";
import { NO_KEY } from "../key-specs.ts";
import { type CommandFinder, commandOf } from "./dependencies.ts";

type Keys = readonly Uint8Array[];

/** The frequent writes that never leave fewer elements for a blocked client, and so need no check. */
const KEEP_ELEMENTS: ReadonlySet<string> = new Set(["lpush", "rpush", "zadd", "xadd", "xack"]);

/**
 * Checks, before a step writes anything, that this group can execute it.
 *
 * Returns `false` if a split has moved the keys, so that the sender must route the step again. Throws
 * `DataError` if a key is locked (BLOCKED), or if no single group can execute the step (CROSS_SHARD).
 */
export function enterStep(
  scope: ShardScope,
  step: Step,
  command: Command | undefined,
  isFirst: boolean,
  commands: CommandFinder,
): boolean {
  if (!scope.mayMeetObstacle) return scope.holds(scope.home);
  const keys = keysOfStep(step, command, commands);
  if (command?.isDivisible) {
    if (keys.length === 0 && (command.isRead || command.isWrite)) return scope.holdsAll;
    for (const key of keys) if (!scope.holds(scope.shardOf(key))) return false;
  } else {
    const shard = isFirst ? scope.home : scope.shardOf(keys[0] ?? NO_KEY);
    if (!scope.holds(shard)) return false;
    for (const key of keys) scope.use(scope.shardOf(key));
  }
  // Check the locks of all keys in advance. A long read may pause and continue on a snapshot, and waiting for
  // a lock is impossible after such a pause.
  for (const key of keys) scope.expectUnlocked(scope.shardOf(key), key);
  return true;
}

/** The keys that the commands of a step name, and the keys that the step watches. */
export function keysOfStep(step: Step, command: Command | undefined, commands: CommandFinder): Keys {
  if (!isMultiBlock(step)) return declaredKeys(command, step);
  const keys = step.commands.flatMap((args) => declaredKeys(commandOf(commands, args), args));
  for (const { key } of step.watched) keys.push(key);
  return keys;
}

/**
 * The keys from which a step may remove elements. A step with FCALL has none, because the caller rolls such a
 * step back, which cannot always restore the variables of a function's library.
 */
export function keysAtRisk(step: Step, commands: CommandFinder): Keys {
  const keys: Uint8Array[] = [];
  for (const args of isMultiBlock(step) ? step.commands : [step]) {
    const command = commandOf(commands, args);
    if (command?.name.startsWith("fcall")) return [];
    if (command?.isWrite && !KEEP_ELEMENTS.has(command.name))
      for (const key of keysIn(command, args)) keys.push(key);
  }
  return keys;
}

function declaredKeys(command: Command | undefined, args: Arguments): Keys {
  return command === undefined ? [] : keysIn(command, args);
}
