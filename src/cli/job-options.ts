/** The options that `runJob` reads for a command that lists them. */
import { fromUtf8 } from "../lib/bytes.ts";
import { Exclusions } from "../migration/exclusions.ts";
import type { OmissionKind } from "../migration/items.ts";
import { OMISSION_KINDS } from "../migration/omissions.ts";
import { type CommandOption, type Options, UsageError } from "./command.ts";

export const ACCEPT_OPTION: CommandOption = {
  flags: "--accept <kinds>",
  summary: `exit with 0 despite these omissions: ${OMISSION_KINDS.join(", ")}`,
  isRepeatable: true,
};

export const EXCLUDE_OPTIONS: readonly CommandOption[] = [
  {
    flags: "--exclude <pattern>",
    summary: "ignore the keys that match this pattern, such as 'cache:*'; repeat it for more patterns",
    isRepeatable: true,
  },
  {
    flags: "--exclude-type <types>",
    summary: "ignore the keys of these types, as TYPE names them, such as vectorset,stream",
    isRepeatable: true,
  },
];

/** Throws `UsageError`. */
export function acceptedKinds({ accept }: Options): OmissionKind[] {
  return wordsOf(accept).map((word) => {
    const kind = OMISSION_KINDS.find((kind) => kind === word);
    if (kind !== undefined) return kind;
    throw new UsageError(`--accept takes ${OMISSION_KINDS.join(", ")}, with commas between them.`);
  });
}

export function exclusionsOf({ exclude, excludeType }: Options): Exclusions | undefined {
  if (exclude === undefined && excludeType === undefined) return undefined;
  return new Exclusions(valuesOf(exclude), wordsOf(excludeType));
}

function valuesOf(option: Options[string]): Uint8Array[] {
  return Array.isArray(option) ? option : [];
}

function wordsOf(option: Options[string]): string[] {
  return valuesOf(option).flatMap((value) => fromUtf8(value).trim().split(/ *, */));
}
