import type { PublishedMessage } from "../../protocol/client/call-codec.ts";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import type { RespWriter } from "../../protocol/resp/resp.ts";
import type { StepLimits } from "../../protocol/step-limits.ts";
import type { VectorCodes } from "../data/vector-sets/nearest.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import type { MemoryAccount } from "../memory/memory-account.ts";
import type { Arguments } from "./arguments.ts";
import type { Blocking } from "./blocking.ts";
import type { ScriptRun } from "./lua/interpreter.ts";
import type { Script } from "./lua/script.ts";
import type { Scope } from "./translation.ts";

/** What a command can use besides its transaction. Few commands need it. */
export interface Environment extends Scope, Blocking {
  readonly node: Scope["node"] & {
    readonly stepLimits: () => StepLimits;
    readonly memory: MemoryAccount;
    /** Without them, VSIM reads all elements. */
    readonly vectorCodes?: VectorCodes;
    info(sections: Arguments, database: string | undefined): string;
  };
  /** The name of the transaction's keyspace, "0" for the default one. `undefined`: the sender omitted it. */
  readonly database: string | undefined;
  /** The reply of a command that scripts cannot call. */
  readonly output: RespWriter;
  /** Counts a hit or a miss for INFO. */
  lookedUp(exists: boolean): void;
  /** Whether the user may read every key, which a command needs for keys that it derives from data. */
  mayReadAllKeys(): boolean;
  /** Whether the user may run a command. `undefined`: there is no such command. */
  mayRun(args: Arguments): boolean | undefined;
  /**
   * For the rest of the step, no key or field has expired, and an error of any command rolls back the whole
   * step.
   */
  beginImport(): void;
  readonly isImport: boolean;
  /** Publishes a message after the commit. Returns how many clients of this node will receive it. */
  publish(message: PublishedMessage): number;
  /** A script that the client's node has cached, by its hash in either case. */
  findScript(hash: Uint8Array): Script | undefined;
  /** The error for a script that does not compile. */
  validateScript(script: Script): string | undefined;
  /** Runs a script or function on the transaction, and writes its result to `output`. */
  runScript(run: Omit<ScriptRun, "caller">): void;
}

/** Whether an argument of SELECT or COPY names `database`. */
export function namesDatabase(argument: Uint8Array, database: string | undefined): boolean {
  const name = fromUtf8(argument);
  return (name === DEFAULT_KEYSPACE ? "0" : name) === database;
}
