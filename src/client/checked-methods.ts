/**
 * Checks the arguments of a call before it reaches a session or a connection, which it shares with other
 * calls.
 */
import { ProtocolError } from "../../protocol/errors.ts";
import { ArgumentError, type Parser } from "../lib/arguments.ts";
import { atCaller } from "./call-site.ts";
import { FlotillaError } from "./errors.ts";

type Signature = Readonly<Record<string, Parser>>;
type Method = (this: unknown, ...args: unknown[]) => unknown;

/** The names of the methods that return a promise or an asynchronous iterator. */
export type AsyncMethodName<T> = {
  [Name in keyof T]: T[Name] extends (...args: never[]) => Promise<unknown> | AsyncIterable<unknown>
    ? Name
    : never;
}[keyof T];

/**
 * Wraps each asynchronous method of `prototype`, so that it receives parsed arguments and a wrong argument
 * rejects the call.
 */
export function checkMethods<T>(prototype: T, signatures: Record<AsyncMethodName<T>, Signature>): void {
  const methods = prototype as Record<string, Method>;
  for (const [name, signature] of Object.entries<Signature>(signatures)) {
    methods[name] = checked(name, methods[name]!, signature);
  }
}

function checked(name: string, method: Method, signature: Signature): Method {
  const parameters = Object.keys(signature);
  const parsers = Object.values(signature);
  return function (...args) {
    // `keys.map(client.get, client)` also passes an index and the array.
    if (typeof args[1] === "number" && Array.isArray(args[2]) && args[2][args[1]] === args[0])
      args.length = 1;
    try {
      if (args.length > parsers.length && args.slice(parsers.length).some((extra) => extra !== undefined))
        throw new ArgumentError(`too many arguments; use ${name}(${parameters.join(", ")})`);
      for (let i = 0; i < parsers.length; i++) {
        const parsed = parsers[i]!(args[i], parameters[i]!, name);
        if (i < args.length) args[i] = parsed;
      }
      return method.apply(this, args);
    } catch (error) {
      const reason = rejectionFor(name, error);
      // `Watcher` reports the error through `ready` and its loop.
      if (name === "watch") return method.call(this, reason);
      return name === "scan" ? failingIterator(reason) : Promise.reject(reason);
    }
  };
}

/**
 * Turns the error of a parser into a `FlotillaError`. An exception of the caller's own iterator or getter
 * stays as it is.
 */
export function rejectionFor(method: string, error: unknown): unknown {
  if (!(error instanceof ArgumentError || error instanceof ProtocolError)) return error;
  const code = error instanceof ProtocolError ? error.error : "BAD_REQUEST";
  return atCaller(new FlotillaError(code, `${method}: ${error.message}`, "notDone"), undefined);
}

async function* failingIterator(reason: unknown): AsyncGenerator<never, void> {
  yield await Promise.reject<never>(reason);
}
