/**
 * Where a command writes its reply. `RespWriter` writes RESP for a client, and `LuaReply` builds a Lua value
 * for a script.
 */
export interface Reply {
  readonly protocolVersion: 2 | 3;
  simple(text: string): void;
  /** `text` begins with the error code. A command that fails throws `CommandError` instead. */
  error(text: string): void;
  integer(value: number | bigint): void;
  /** In RESP2, the integer 1 or 0. */
  boolean(value: boolean): void;
  /** `text`: the digits, if they differ from those of `formatDouble`. */
  double(value: number, text?: string): void;
  /** Copies `bytes`, or a range of them. */
  bulk(bytes: Uint8Array, start?: number, end?: number): void;
  text(text: string): void;
  verbatim(text: string): void;
  nullBulk(): void;
  nullArray(): void;
  /** `count` items follow. */
  arrayHeader(count: number): void;
  setHeader(count: number): void;
  /** `count` pairs follow. */
  mapHeader(count: number): void;
}

/**
 * A list of byte strings, in which `undefined` is a missing value. The reader asks for each item once, in
 * order.
 */
export interface ListItems {
  readonly length: number;
  at(index: number): Uint8Array | undefined;
}

export function writeItems(reply: Reply, items: ListItems): void {
  reply.arrayHeader(items.length);
  for (let i = 0; i < items.length; i++) writeValue(reply, items.at(i));
}

/** `undefined` is a missing value. */
export function writeValue(reply: Reply, value: Uint8Array | undefined): void {
  if (value === undefined) reply.nullBulk();
  else reply.bulk(value);
}
