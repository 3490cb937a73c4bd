import type { LogCommand } from "../../../protocol/log/log-command.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import type { EntryReader } from "../state/entry-codec.ts";
import type { GroupData } from "../state/group-data.ts";
import { prefetch } from "./prefetch.ts";
import { PrefetchingWork } from "./prefetching-work.ts";

/** While an entry waits for the disk, values are also prefetched for this many bytes of later entries. */
const AHEAD_BYTES_MAX = 256 * 1024;

/**
 * Fetches the values that an entry needs from the disk before the entry is applied. For example, applying an
 * APPEND needs the key's old value. Applying cannot be interrupted, so reading that value only then would
 * block the node.
 */
export class ApplyLookAhead {
  readonly #data: GroupData;
  readonly #reader: EntryReader;
  readonly #work: PrefetchingWork;
  /** The data of the entries up to this index has been requested. */
  #aheadIndex = 0;
  #commands: readonly LogCommand[] | undefined;

  /** `wake` is called when a fetch has ended, and `isReady` should be called again. */
  constructor(data: GroupData, reader: EntryReader, wake: () => void) {
    this.#data = data;
    this.#reader = reader;
    this.#work = new PrefetchingWork(data.disk, wake);
  }

  get isWaiting(): boolean {
    return this.#work.isWaiting;
  }

  /**
   * Whether the entry `entries[at]` can be applied now. If this node proposed the entry, `proposed` holds its
   * commands.
   */
  isReady(entries: readonly Entry[], at: number, proposed: readonly LogCommand[] | undefined): boolean {
    const { disk } = this.#data;
    if (this.isWaiting) return false;
    this.#commands = proposed;
    // Skip the prefetch for an entry that this node has proposed: the values were just read, so they are in
    // memory. That is not certain if recent reads have needed the disk (`isCold`). The proposal may have used
    // a decoded page from a cache, whereas applying reads the stored page.
    if (disk === undefined || (proposed !== undefined && !disk.isCold)) return true;
    const commands = proposed ?? this.#decode(entries[at]!);
    if (this.#work.mayStart(() => this.#prefetch(commands))) {
      this.#commands = commands;
      return true;
    }
    for (let next = at + 1, bytes = 0; next < entries.length && bytes < AHEAD_BYTES_MAX; next++) {
      const entry = entries[next]!;
      bytes += entry.data.length;
      if (entry.index <= this.#aheadIndex) continue;
      this.#aheadIndex = entry.index;
      this.#prefetch(this.#decode(entry));
    }
    disk.takeWait();
    return false;
  }

  /** Returns the commands that `isReady` has decoded, so that the caller need not decode the entry again. */
  takeCommands(): readonly LogCommand[] | undefined {
    const commands = this.#commands;
    this.#commands = undefined;
    return commands;
  }

  /**
   * Returns `undefined` if the entry has no commands or is malformed. A malformed entry is reported later,
   * when it is applied.
   */
  #decode(entry: Entry): readonly LogCommand[] | undefined {
    if (entry.kind !== "commands") return undefined;
    const reader = this.#reader;
    const commands: LogCommand[] = [];
    try {
      reader.open(entry.data);
      for (let command = reader.next(); command !== undefined; command = reader.next())
        commands.push(command);
    } catch {
      return undefined;
    }
    return commands;
  }

  #prefetch(commands: readonly LogCommand[] = []): void {
    const data = this.#data;
    const reading: Mutation[] = [];
    for (const command of commands) {
      if (command.kind !== "effects") continue;
      for (const mutation of command.mutations) if (data.readsFor(mutation)) reading.push(mutation);
    }
    prefetch(data, reading, (mutation) => data.readFor(mutation));
  }
}
