/** What the commands of filters and sketches share. */
import { DataError } from "../../data/errors.ts";
import { CommandError } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";

export const READING = { flags: ["readonly", "fast"], keys: [keyAt(1, "RO", "access")] } as const;
export const WRITING = { flags: ["write", "denyoom"], keys: [keyAt(1, "RW", "insert")] } as const;
export const CREATING = { ...WRITING, flags: [...WRITING.flags, "fast"] } as const;
export const IN_BATCHES = "Add the items in batches of 1000";

export function fail(error: string): never {
  throw new CommandError(error);
}

/** As in Redis, some commands treat a key of another type as missing. */
export function ignoringWrongType<Value>(open: () => Value | undefined): Value | undefined {
  try {
    return open();
  } catch (error) {
    if (error instanceof DataError && error.response.error === "WRONG_TYPE") return undefined;
    throw error;
  }
}

/** Writes the reply of a command such as CMS.INFO. */
export function writeFigures(reply: Reply, figures: Readonly<Record<string, number | bigint>>): void {
  const entries = Object.entries(figures);
  reply.mapHeader(entries.length);
  for (const [label, value] of entries) {
    reply.simple(label);
    reply.integer(value);
  }
}
