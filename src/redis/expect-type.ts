import { type KeyType, refusalOfType } from "../../protocol/key-types.ts";
import type { Environment } from "./environment.ts";
import { CommandError } from "./errors.ts";

/** Call it before each write of a new type. It throws while an older replica could not read the key. */
export function expectType({ node }: Environment, type: KeyType): void {
  const refusal = refusalOfType(type, node.features);
  if (refusal !== undefined) throw new CommandError(`ERR ${refusal}`);
}
