import { formatDouble } from "../../lib/format-number.ts";
import type { Reply } from "../reply.ts";
import type { ScriptStack } from "./script-stack.ts";

/** A table on the stack that still lacks items. */
interface OpenTable {
  readonly kind: "array" | "map" | "set";
  readonly length: number;
  filled: number;
}

/**
 * Pushes the reply of a command as one Lua value, by the conversion rules of Redis. `results.ts` converts in
 * the other direction.
 */
export class LuaReply implements Reply {
  /** Set by `redis.setresp`. */
  protocolVersion: 2 | 3 = 2;
  /** Whether the reply as a whole is an error. */
  isError = false;
  readonly #stack: ScriptStack;
  readonly #open: OpenTable[] = [];

  constructor(stack: ScriptStack) {
    this.#stack = stack;
  }

  /** Starts a reply. An unfinished one stays below it on the stack, where Lua ignores it. */
  begin(): void {
    if (this.#open.length > 0) this.#open.length = 0;
    this.isError = false;
  }

  simple(text: string): void {
    this.#line("ok", text);
  }

  error(text: string): void {
    this.isError = this.#open.length === 0;
    this.#line("err", text.replace(/[\r\n]/g, " "));
  }

  integer(value: number | bigint): void {
    this.#stack.pushNumber(Number(value));
    this.#pushed();
  }

  boolean(value: boolean): void {
    if (this.protocolVersion === 2) this.#stack.pushNumber(Number(value));
    else this.#stack.pushBoolean(value);
    this.#pushed();
  }

  double(value: number, text?: string): void {
    if (this.protocolVersion === 2) this.#stack.pushText(text ?? formatDouble(value));
    else {
      this.#beginTyped("double");
      this.#stack.pushNumber(value);
      this.#stack.setPushed();
    }
    this.#pushed();
  }

  bulk(bytes: Uint8Array, start?: number, end?: number): void {
    this.#stack.pushBytes(bytes, start, end);
    this.#pushed();
  }

  text(text: string): void {
    this.#stack.pushText(text);
    this.#pushed();
  }

  verbatim(text: string): void {
    const stack = this.#stack;
    if (this.protocolVersion === 2) stack.pushText(text);
    else {
      this.#beginTyped("verbatim_string");
      stack.pushTable();
      stack.setField("format", () => stack.pushText("txt"));
      stack.setField("string", () => stack.pushText(text));
      stack.setPushed();
    }
    this.#pushed();
  }

  nullBulk(): void {
    if (this.protocolVersion === 2) this.#stack.pushBoolean(false);
    else this.#stack.pushNil();
    this.#pushed();
  }

  nullArray(): void {
    this.nullBulk();
  }

  arrayHeader(count: number): void {
    this.#openTable("array", count);
  }

  setHeader(count: number): void {
    this.#openTable(this.protocolVersion === 2 ? "array" : "set", count);
  }

  mapHeader(count: number): void {
    this.#openTable(this.protocolVersion === 2 ? "array" : "map", 2 * count);
  }

  #line(type: string, text: string): void {
    this.#beginTyped(type);
    this.#stack.pushText(text);
    this.#stack.setPushed();
    this.#pushed();
  }

  /** Pushes a table and the name of its only field, which tells the type of the value. */
  #beginTyped(type: string): void {
    this.#stack.pushTable();
    this.#stack.pushText(type);
  }

  #openTable(kind: OpenTable["kind"], length: number): void {
    if (kind !== "array") this.#beginTyped(kind);
    this.#stack.pushTable();
    this.#open.push({ kind, length, filled: 0 });
    if (length === 0) this.#closeTable();
  }

  #closeTable(): void {
    if (this.#open.pop()!.kind !== "array") this.#stack.setPushed();
    this.#pushed();
  }

  /** Moves the value on top of the stack into the innermost open table. */
  #pushed(): void {
    if (this.#open.length === 0) return;
    const stack = this.#stack;
    const table = this.#open.at(-1)!;
    stack.work.chargeBytes();
    table.filled++;
    if (table.kind === "array") stack.setItem(table.filled);
    else if (table.kind === "set") {
      stack.pushBoolean(true);
      stack.setPushed();
    } else if (table.filled % 2 === 0) stack.setPushed();
    if (table.filled === table.length) this.#closeTable();
  }
}
