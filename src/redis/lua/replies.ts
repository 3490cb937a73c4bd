/** Replies of commands as Lua values, as Redis' documentation says. `results.ts` goes the other way. */
import { fromUtf8 } from "../../lib/bytes.ts";
import type { LuaStack } from "./lua-values.ts";

const CR = 0x0d;
const MINUS = 0x2d;

/** Pushes a reply in RESP2 or RESP3. Returns whether it is an error. */
export function pushReply(stack: LuaStack, reply: Uint8Array): boolean {
  pushItem(stack, reply, 0);
  return reply[0] === MINUS;
}

/** Pushes the item that begins at `at`, and returns its end. */
function pushItem(stack: LuaStack, reply: Uint8Array, at: number): number {
  stack.timer.charge();
  const lineEnd = reply.indexOf(CR, at);
  const line = reply.subarray(at + 1, lineEnd);
  const next = lineEnd + 2;
  const number = (): number => Number(fromUtf8(line));
  switch (String.fromCharCode(reply[at]!)) {
    case "+":
      pushTyped(stack, "ok", () => stack.pushBytes(line));
      return next;
    case "-":
      pushTyped(stack, "err", () => stack.pushBytes(line));
      return next;
    case ":":
      stack.pushNumber(number());
      return next;
    case ",":
      pushTyped(stack, "double", () => stack.pushNumber(number()));
      return next;
    case "#":
      stack.pushBoolean(fromUtf8(line) === "t");
      return next;
    case "_":
      stack.pushNil();
      return next;
    case "$": {
      const length = number();
      if (length < 0) {
        stack.pushBoolean(false);
        return next;
      }
      stack.pushBytes(reply.subarray(next, next + length));
      return next + length + 2;
    }
    case "%":
      return pushFields(stack, "map", reply, next, number(), (end) => pushItem(stack, reply, end));
    case "~":
      return pushFields(stack, "set", reply, next, number(), (end) => {
        stack.pushBoolean(true);
        return end;
      });
    default:
      return pushList(stack, reply, next, number());
  }
}

function pushList(stack: LuaStack, reply: Uint8Array, start: number, count: number): number {
  if (count < 0) {
    stack.pushBoolean(false);
    return start;
  }
  stack.pushTable();
  let end = start;
  for (let i = 1; i <= count; i++) {
    end = pushItem(stack, reply, end);
    stack.setItem(i);
  }
  return end;
}

/** Pushes a table with one field, which tells the type of its value. */
function pushTyped(stack: LuaStack, type: string, push: () => void): void {
  stack.pushTable();
  stack.setField(type, push);
}

/** The same for a table whose names are items of the reply. `pushValue` gets the end of a name, and returns that of its value. */
function pushFields(
  stack: LuaStack,
  type: string,
  reply: Uint8Array,
  start: number,
  count: number,
  pushValue: (end: number) => number,
): number {
  let end = start;
  pushTyped(stack, type, () => {
    stack.pushTable();
    for (let i = 0; i < count; i++) {
      end = pushValue(pushItem(stack, reply, end));
      stack.setPushed();
    }
  });
  return end;
}
