import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import type { ShardScope } from "../../data/transaction.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, keysIn } from "../command.ts";
import { NO_KEY } from "../key-specs.ts";
import { type CommandFinder, commandOf } from "./dependencies.ts";

/**
 * Confines `scope` to the shards that a step may use, before the step writes anything.
 *
 * Returns `false` if the sender must route or divide the step again, because a split has moved its keys to
 * another group. Throws `DataError` if a key is locked (BLOCKED), or if no single group can execute the step
 * (CROSS_SHARD).
 */
export function enterStep(scope: ShardScope, step: Step, isFirst: boolean, commands: CommandFinder): boolean {
  if (isMultiBlock(step)) return enterAtomicStep(scope, keysOfStep(step, commands), isFirst);
  const command = commandOf(commands, step);
  const keys = declaredKeys(command, step);
  if (!command?.isDivisible) return enterAtomicStep(scope, keys, isFirst);
  scope.confine(undefined);
  if (keys.length === 0 && (command.isRead || command.isWrite)) return scope.holdsAll;
  for (const key of keys) if (!scope.holds(scope.shardOf(key))) return false;
  expectUnlocked(scope, keys);
  return true;
}

/** The keys that the commands of a step name, and those that it watches. */
export function keysOfStep(step: Step, commands: CommandFinder): readonly Uint8Array[] {
  if (!isMultiBlock(step)) return declaredKeys(commandOf(commands, step), step);
  const keys = step.commands.flatMap((args) => declaredKeys(commandOf(commands, args), args));
  for (const { key } of step.watched) keys.push(key);
  return keys;
}

function enterAtomicStep(scope: ShardScope, keys: readonly Uint8Array[], isFirst: boolean): boolean {
  const shard = isFirst ? scope.home : scope.shardOf(keys[0] ?? NO_KEY);
  if (!scope.holds(shard)) return false;
  scope.confine(shard);
  for (const key of keys) scope.use(scope.shardOf(key));
  expectUnlocked(scope, keys);
  return true;
}

/** A long read may pause and continue on a snapshot, so it must wait for all its keys before it begins. */
function expectUnlocked(scope: ShardScope, keys: readonly Uint8Array[]): void {
  if (scope.mayMeetObstacle) for (const key of keys) scope.expectUnlocked(scope.shardOf(key), key);
}

function declaredKeys(command: Command | undefined, args: Arguments): readonly Uint8Array[] {
  return command === undefined ? [] : keysIn(command, args);
}
