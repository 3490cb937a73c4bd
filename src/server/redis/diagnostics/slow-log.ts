import { concatBytes, utf8 } from "../../../lib/bytes.ts";
import { copyBytes } from "../../../lib/copy-bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { RedisSettings } from "./settings.ts";

export interface SlowCommand {
  readonly id: number;
  readonly startedSeconds: number;
  readonly microseconds: number;
  readonly args: readonly Uint8Array[];
  readonly client: string;
  readonly clientName: string;
}

export interface TimedClient {
  readonly remote: string;
  readonly name: string;
}

interface Entry extends Omit<SlowCommand, "args"> {
  /** The beginnings of the shown arguments, one after the other, and their full lengths. */
  readonly bytes: Uint8Array;
  readonly lengths: readonly number[];
  readonly argumentCount: number;
}

/** Redis' limits for what SLOWLOG shows. */
const SHOWN_ARGUMENTS = 32;
const SHOWN_BYTES = 128;

/**
 * The entries of SLOWLOG. A command's duration includes its waits, so on a saturated node nearly every
 * command is slow. To keep that cheap, a new entry reuses the buffer of the entry that it displaces, and
 * arguments are formatted only when they are read.
 */
export class SlowLog {
  readonly #settings: Pick<RedisSettings, "slowCommandsMax">;
  /** Oldest first. */
  #entries: Entry[] = [];
  #nextId = 0;
  #spare: Uint8Array | undefined;

  constructor(settings: Pick<RedisSettings, "slowCommandsMax">) {
    this.#settings = settings;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** `args` are borrowed. */
  add(args: Arguments, client: TimedClient, microseconds: number, endedWallMs: number): void {
    const shown = args.length > SHOWN_ARGUMENTS ? args.slice(0, SHOWN_ARGUMENTS - 1) : args;
    const lengths = shown.map(({ length }) => length);
    const needed = lengths.reduce((sum, length) => sum + Math.min(length, SHOWN_BYTES), 0);
    const bytes = this.#spare && this.#spare.length >= needed ? this.#spare : new Uint8Array(needed);
    let at = 0;
    for (const argument of shown) {
      const length = Math.min(argument.length, SHOWN_BYTES);
      copyBytes(bytes, at, argument, 0, length);
      at += length;
    }
    this.#entries.push({
      id: this.#nextId++,
      startedSeconds: Math.floor((endedWallMs - microseconds / 1000) / 1000),
      microseconds,
      client: client.remote,
      clientName: client.name,
      bytes,
      lengths,
      argumentCount: args.length,
    });
    this.#spare = undefined;
    while (this.length > this.#settings.slowCommandsMax) this.#spare = this.#entries.shift()!.bytes;
  }

  /** Returns copies of at most `count` entries, newest first. */
  newest(count: number): SlowCommand[] {
    return this.#entries
      .slice(Math.max(0, this.length - count))
      .reverse()
      .map(formatted);
  }

  reset(): void {
    this.#entries = [];
  }
}

function formatted({ bytes, lengths, argumentCount, client, clientName, ...head }: Entry): SlowCommand {
  let end = 0;
  const args = lengths.map((length): Uint8Array => {
    const shown = bytes.slice(end, end + Math.min(length, SHOWN_BYTES));
    end += shown.length;
    const rest = length - shown.length;
    return rest === 0 ? shown : concatBytes([shown, utf8(`... (${rest} more bytes)`)]);
  });
  if (argumentCount > args.length) args.push(utf8(`... (${argumentCount - args.length} more arguments)`));
  return { ...head, args, client, clientName };
}
