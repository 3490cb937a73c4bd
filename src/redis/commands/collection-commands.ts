import type { CommandRow } from "../command.ts";
import { HASH_COMMANDS } from "./hashes.ts";
import { LIST_POP_COMMANDS } from "./list-pops.ts";
import { LIST_COMMANDS } from "./lists.ts";
import { SET_OPERATION_COMMANDS } from "./set-operations.ts";
import { SET_COMMANDS } from "./sets.ts";

export const COLLECTION_COMMANDS: readonly CommandRow[] = [
  ...HASH_COMMANDS,
  ...LIST_COMMANDS,
  ...LIST_POP_COMMANDS,
  ...SET_COMMANDS,
  ...SET_OPERATION_COMMANDS,
];
