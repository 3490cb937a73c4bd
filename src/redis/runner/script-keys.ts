import type { ScriptKeys } from "../../../protocol/client/call-codec.ts";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import { TransactionAborted } from "../../data/errors.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, keysIn } from "../command.ts";

/** An upper bound of what the encoding adds to a key. */
const HEADER_BYTES = 5;

/** Collects the keys of the commands that the scripts of one step call, for a client with CLIENT TRACKING. */
export class ScriptKeyLog {
  /** The encoded size. */
  bytes = 0;
  #read = new Set<string>();
  #written = new Set<string>();

  add(command: Command, args: Arguments): void {
    if (!command.isRead && !command.isWrite) return;
    const names = command.isRead ? this.#read : this.#written;
    for (const key of keysIn(command, args)) {
      const { size } = names;
      if (names.add(nameOfBytes(key)).size > size) this.bytes += HEADER_BYTES + key.length;
    }
    if (this.bytes <= CALL_BYTES_MAX) return;
    throw new TransactionAborted(
      "TOO_LARGE",
      `with CLIENT TRACKING, a script may use keys of at most ${CALL_BYTES_MAX} bytes; nothing was changed`,
    );
  }

  /** Returns a function that removes the keys that are added from now on. */
  mark(): () => void {
    const [bytes, read, written] = [this.bytes, this.#read.size, this.#written.size];
    return () => {
      this.bytes = bytes;
      this.#read = new Set(this.#read.values().take(read));
      this.#written = new Set(this.#written.values().take(written));
    };
  }

  get keys(): ScriptKeys {
    return { read: Array.from(this.#read, bytesOfName), written: Array.from(this.#written, bytesOfName) };
  }
}
