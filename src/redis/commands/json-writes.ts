/** The commands that set, merge, clear and delete JSON values of any kind. */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { editDocument, openDocument, writeDocument } from "../../data/json/document.ts";
import {
  assign,
  checkDepth,
  counterparts,
  deleteWithin,
  editEach,
  merge,
  outermost,
  type Places,
  placeOfMember,
} from "../../data/json/edits.ts";
import { normalizeJson } from "../../data/json/normalize.ts";
import type { Path } from "../../data/json/path.ts";
import { select } from "../../data/json/select.ts";
import { growthOf, removing, replacing, spliced } from "../../data/json/splices.ts";
import {
  checkedSize,
  depthOf,
  hasChildren,
  kindOf,
  latin1Of,
  rootOf,
  type Value,
} from "../../data/json/text.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Work } from "../../data/work-meter.ts";
import { fromUtf8, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, notSupported, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { keysFrom } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import type { CollectionRow } from "./collection-parts.ts";
import { ADD, existingDocument, hasFilter, jsonCommands, pathOf, REMOVE } from "./json-parts.ts";

type Condition = "NX" | "XX" | undefined;

/** One key, path and value of JSON.MSET. Without `splices`, the value replaces the document. */
interface Assignment {
  readonly key: Uint8Array;
  readonly text: Uint8Array;
  readonly splices: readonly Splice[] | undefined;
}

const NOT_AT_ROOT = "ERR new objects must be created at the root";
const TOO_DEEP = "If the document would get more than 128 levels, the command fails. Redis skips the value.";
const ZERO = utf8("0");

const DELETE: CollectionRow = {
  name: "json.del",
  arity: -2,
  ...REMOVE,
  summary:
    "Deletes the values at a path, and returns their number. A document that becomes empty is deleted.",
  syntax: "key [path]",
  execute: (transaction, args, reply) =>
    reply.integer(deleteValues(transaction, args[1]!, pathOf(transaction, args[2]))),
};

export const JSON_WRITE_COMMANDS: readonly CommandRow[] = jsonCommands([
  {
    name: "json.set",
    arity: -4,
    ...ADD,
    summary: "Sets the values at a path, or creates a JSON document.",
    differences: ["The options `FPHA` and `FORMAT BSON` are refused.", TOO_DEEP],
    syntax: "key path value [NX | XX] [FORMAT (STRING | JSON)]",
    execute: set,
  },
  {
    name: "json.mset",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: [keysFrom(1, 3, "RW", "update")],
    keyUse: (args) => (args.some((path, i) => i % 3 === 2 && hasFilter(path)) ? "both" : "write"),
    summary: "Sets the values at paths of several JSON documents.",
    differences: [TOO_DEEP],
    syntax: "(key path value) ...",
    execute: setMany,
  },
  {
    name: "json.merge",
    arity: -4,
    ...ADD,
    summary: "Applies a JSON merge patch to the values at a path, or creates a JSON document.",
    differences: [
      "The option `FORMAT BSON` is refused.",
      TOO_DEEP,
      "If one match contains another, the inner one is merged first. Redis begins with the outer one.",
    ],
    syntax: "key path value [FORMAT (STRING | JSON)]",
    execute: mergePatch,
  },
  DELETE,
  { ...DELETE, name: "json.forget", summary: "The same as JSON.DEL." },
  {
    name: "json.clear",
    arity: -2,
    ...ADD,
    flags: ["write"],
    summary: "Empties the arrays and objects at a path, and sets the numbers there to 0.",
    differences: ["A match within a cleared value is skipped. Redis fails at such a match."],
    syntax: "key [path]",
    execute: clear,
  },
]);

function set(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { work } = transaction;
  const key = args[1]!;
  const condition = parseOptions(args, "json.set");
  const path = pathOf(transaction, args[2]);
  const document = openDocument(transaction, key, path);
  const text = normalizeJson(args[3]!, work, transaction.limits);
  let isSet = condition !== (document === undefined ? "XX" : "NX");
  if (path.segments.length === 0) {
    if (isSet) writeDocument(transaction, key, text, document?.entry.expiresAt ?? 0, "json.set");
  } else if (document !== undefined) {
    const splices = assign(placesOf(document.root, path, condition, work), text, work);
    editDocument(transaction, key, document, splices, "json.set");
    isSet = splices.length > 0;
  } else if (isSet) throw new CommandError(NOT_AT_ROOT);
  if (isSet) reply.simple("OK");
  else reply.nullBulk();
}

function parseOptions(args: Arguments, name: "json.set" | "json.merge"): Condition {
  let condition: Condition;
  for (let i = 4; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "FORMAT") {
      if (++i === args.length) throw new CommandError(wrongArity(name));
      const format = fromUtf8(args[i]!);
      if (format === "BSON") throw new CommandError(notSupported("FORMAT BSON"));
      if (format !== "JSON" && format !== "STRING") throw new CommandError("ERR wrong format");
    } else if (name === "json.merge") throw new CommandError(SYNTAX_ERROR);
    else if ((option === "NX" || option === "XX") && condition === undefined) condition = option;
    else throw new CommandError(option === "FPHA" ? notSupported("FPHA") : SYNTAX_ERROR);
  }
  return condition;
}

function placesOf(root: Value, path: Path, condition: Condition, work: Work): Places {
  const values = condition === "NX" ? [] : select(path, root, work);
  return values.length > 0 || condition === "XX" ? { values } : placeOfMember(root, path, work);
}

/** Computes all edits before the first write, so that an error changes nothing. */
function setMany(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length % 3 !== 1) throw new CommandError(wrongArity("json.mset"));
  const { work } = transaction;
  const assignments: Assignment[] = [];
  const lastUses = new Map<string, number>();
  for (let i = 1; i < args.length; i += 3) lastUses.set(nameOfBytes(args[i]!), i);
  /** For a key that occurs again: its text after the assignments so far. */
  const edited = new Map<string, Uint8Array>();
  for (let i = 1; i < args.length; i += 3) {
    const key = args[i]!;
    const name = nameOfBytes(key);
    const path = pathOf(transaction, args[i + 1]);
    const stored = openDocument(transaction, key)?.root;
    const text = normalizeJson(args[i + 2]!, work, transaction.limits);
    const earlier = edited.get(name);
    const root = earlier === undefined ? stored : rootOf(earlier);
    let splices: Splice[] | undefined;
    if (path.segments.length > 0) {
      if (stored === undefined) throw new CommandError(NOT_AT_ROOT);
      // As in Redis, a path selects its places in the document from before the command. Those that an
      // earlier assignment has removed are skipped.
      const places = placesOf(stored, path, undefined, work);
      const values = earlier && counterparts(stored, root, outermost(places.values, work).reverse(), work);
      splices = assign(values === undefined ? places : { ...places, values }, text, work);
      checkedSize(root!.end + growthOf(splices), transaction.limits);
    }
    assignments.push({ key, text, splices });
    work.hold(text.length);
    if (lastUses.get(name) === i) continue;
    edited.set(name, splices === undefined ? text : spliced(root!, splices, work));
    work.hold(edited.get(name)!.length - (earlier?.length ?? 0));
  }
  for (const { key, text, splices } of assignments) {
    const document = openDocument(transaction, key);
    if (splices === undefined)
      writeDocument(transaction, key, text, document?.entry.expiresAt ?? 0, "json.mset");
    else editDocument(transaction, key, document!, splices, "json.mset");
  }
  reply.simple("OK");
}

function mergePatch(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { work } = transaction;
  const key = args[1]!;
  parseOptions(args, "json.merge");
  const path = pathOf(transaction, args[2]);
  const document = openDocument(transaction, key, path);
  const patch = normalizeJson(args[3]!, work, transaction.limits);
  if (document === undefined) {
    if (path.segments.length > 0) throw new CommandError(NOT_AT_ROOT);
    writeDocument(transaction, key, patch, 0, "json.merge");
    reply.simple("OK");
    return;
  }
  const matches = select(path, document.root, work);
  const depth = depthOf(patch);
  let { splices } = editEach(matches, transaction, (target) => {
    checkDepth(target.depth + depth);
    return { splices: merge(target, rootOf(patch), work), result: undefined };
  });
  if (matches.length === 0) splices = assign(placeOfMember(document.root, path, work), patch, work);
  // A patch that changes nothing still counts as a write.
  else if (splices.length === 0) splices = [removing(0, 0)];
  editDocument(transaction, key, document, splices, "json.merge");
  if (splices.length > 0) reply.simple("OK");
  else reply.nullBulk();
}

function deleteValues(transaction: Transaction, key: Uint8Array, path: Path): number {
  const { work } = transaction;
  const document = openDocument(transaction, key);
  if (document === undefined) return 0;
  const { root } = document;
  const targets = outermost(select(path, root, work), work);
  const count = targets.length;
  if (count === 0) return 0;
  const splices = path.segments.length === 0 ? undefined : deleteWithin(root, targets.reverse(), work);
  if (splices === undefined || root.end + growthOf(splices) === "{}".length) {
    if (splices !== undefined) transaction.notify(key, "json.emptied");
    transaction.delete(key, "json.del");
  } else editDocument(transaction, key, document, splices, "json.del");
  return count;
}

function clear(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length > 3) throw new CommandError(wrongArity("json.clear"));
  const path = pathOf(transaction, args[2]);
  const document = existingDocument(transaction, args[1]!, path);
  const splices: Splice[] = [];
  for (const value of outermost(select(path, document.root, transaction.work), transaction.work)) {
    const { start, end } = value;
    transaction.work.chargeBytes();
    if (hasChildren(value)) splices.push(removing(start + 1, end - 1));
    else if (kindOf(value) === "number" && Number(latin1Of(value)) !== 0)
      splices.push(replacing(start, end, ZERO));
  }
  editDocument(transaction, args[1]!, document, splices, "json.clear");
  reply.integer(splices.length);
}
