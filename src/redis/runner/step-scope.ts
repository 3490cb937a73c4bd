import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import type { ShardScope } from "../../data/transaction.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, keysIn } from "../command.ts";
import { NO_KEY } from "../key-specs.ts";

interface CommandFinder {
  find(args: Arguments): Command | undefined;
}

/**
 * Confines `scope` to the shards that a step may use, before the step writes anything.
 *
 * Returns `false` if the sender must route or divide the step again, because a split has moved its keys to another group. Throws
 * `DataError` (CROSS_SHARD) if no group can execute the step.
 */
export function enterStep(scope: ShardScope, step: Step, isFirst: boolean, commands: CommandFinder): boolean {
  if (isMultiBlock(step)) {
    const keys = step.commands.flatMap((args) => declaredKeys(commands.find(args), args));
    for (const { key } of step.watched) keys.push(key);
    return enterAtomicStep(scope, keys, isFirst);
  }
  const command = commands.find(step);
  const keys = declaredKeys(command, step);
  if (!command?.isDivisible) return enterAtomicStep(scope, keys, isFirst);
  scope.confine(undefined);
  if (keys.length === 0 && (command.isRead || command.isWrite)) return scope.holdsAll;
  for (const key of keys) if (!scope.holds(scope.shardOf(key))) return false;
  return true;
}

function enterAtomicStep(scope: ShardScope, keys: readonly Uint8Array[], isFirst: boolean): boolean {
  const shard = isFirst ? scope.home : scope.shardOf(keys[0] ?? NO_KEY);
  if (!scope.holds(shard)) return false;
  scope.confine(shard);
  for (const key of keys) scope.use(scope.shardOf(key));
  return true;
}

function declaredKeys(command: Command | undefined, args: Arguments): readonly Uint8Array[] {
  return command === undefined ? [] : keysIn(command, args);
}
