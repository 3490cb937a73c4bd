/**
 * JSON Lines, and JSON with an array of records, a sequence of records or an object of keys. The content
 * tells them apart, and all are read piece by piece.
 */
import { shorten } from "../../lib/printable-text.ts";
import { type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import { ETCD_START, keysOfEtcd, PAIR_START } from "./etcd-reply.ts";
import { type JsonRecord, linesOf, membersOfFile, objectsOf, peekRecords } from "./json-pages.ts";
import { recordsOrRows, rows } from "./json-rows.ts";
import { JsonRules } from "./json-rules.ts";
import { longValuesOf, Oversized, refuseOversized } from "./json-size.ts";
import { fieldOf, MemberScanner, spansOf } from "./json-text.ts";
import { bytesOf, exactValue } from "./json-values.ts";
import { describedKeys, GEM_START, isDump } from "./redis-dump.ts";
import { hasNamedColumns, type ItemPage, type Source, type SourceOptions } from "./source.ts";
import { badInput, peek, readText, startingWith } from "./text-file.ts";

const START_CHARACTERS = 16 * 1024 * 1024;
/** A line that is a whole object, followed by another line. */
const LINES = /^\s*\{[^\r\n]*\}[ \t]*[\r\n]\s*\{/;
/** The start of a field whose value is an array of objects, up to the bracket. */
const ROWS_FIELD = /^\s*("[^"]*")\s*:\s*\[(?=\s*\{)/;
const ROWS_START_CHARACTERS = 1024 * 1024;

/** `format` decides about a file that has a single object. */
export function jsonSource(format: "json" | "jsonl"): Source {
  return async function* (path, job, options) {
    const file = readText(path, job, options.encoding);
    try {
      let start = await peek(file, (text) => text.length >= START_CHARACTERS || hasSecondLine(text));
      if (start.trim() === "") throw badInput(1, "the file is empty");
      const isObject = /^\s*\{/.test(start);
      const mayBeOneObject = isObject && !LINES.test(start);
      if (mayBeOneObject) {
        const wanted = options.hasWholeRows ? ROWS_START_CHARACTERS : START_CHARACTERS;
        start += await peek(file, ({ length }) => start.length + length >= wanted);
      }
      const pieces = startingWith(start, file);
      // `membersOfFile` names the fault of a .json file that begins with other text.
      const hasArray = format === "json" ? !isObject : /^\s*\[/.test(start);
      if (hasArray) yield* recordsOrRows(job, membersOfFile(pieces), options);
      else if (ETCD_START.test(start) && !options.hasWholeRows && !hasNamedColumns(options))
        yield* keysOfEtcd(start, pieces, job);
      else if (!mayBeOneObject) yield* recordsOrRows(job, linesOf(pieces), options);
      else if (
        isSequence(start, format) ||
        (format === "json" && (GEM_START.test(start) || PAIR_START.test(start)))
      )
        yield* recordsOrRows(job, objectsOf(pieces), options);
      else if (format === "jsonl") yield* recordsOrRows(job, linesOf(pieces), options);
      else if (options.hasWholeRows) yield* rowsOfObject(start, pieces, job, options);
      else yield* keysOfObject(pieces, job, options);
    } finally {
      await file.return();
    }
  };
}

/** The search for a line break comes first, because it is far faster on a long line. */
function hasSecondLine(text: string): boolean {
  return (text.includes("\n") || text.includes("\r")) && /\S[ \t]*[\r\n]\s*\S/.test(text);
}

/** Whether another object follows the first one. In JSON Lines, a single object is a record too. */
function isSequence(start: string, format: "json" | "jsonl"): boolean {
  const end = new MemberScanner(true).next(start, 0);
  return end >= 0 && (format === "json" ? /^\s*\{/ : /^\s*(\{|$)/).test(start.slice(end + 1));
}

/**
 * The rows of a file with one object are its first array of objects, as in `{"users": [...]}`, or else its
 * fields.
 */
async function* rowsOfObject(
  start: string,
  pieces: AsyncIterable<string>,
  job: Job,
  options: SourceOptions,
): AsyncGenerator<ItemPage, void> {
  const brace = start.indexOf("{");
  const fieldStarts = [1, ...spansOf(start.slice(brace)).map(([, end]) => end + 1)].map((at) => brace + at);
  const at = fieldStarts.find((from) => ROWS_FIELD.test(start.slice(from)));
  if (at === undefined) return yield* rows(job, membersOfFile(pieces), options, true);
  const [label, name] = ROWS_FIELD.exec(start.slice(at))!;
  let hasOthers = at > brace + 1;
  const noteField = (): void => {
    hasOthers = true;
  };
  yield* rows(job, membersOfFile(pieces, { from: at + label.length, noteField }), options);
  if (!hasOthers) return;
  const reason = `the rows are in the field ${shorten(name!)}; the file's other fields are not imported`;
  job.omissions.add("skipped", {}, reason);
}

/** Each field of the file's one object is a key. Warns if the user has probably meant something else. */
async function* keysOfObject(
  pieces: AsyncIterable<string>,
  job: Job,
  options: SourceOptions,
): AsyncGenerator<ItemPage, void> {
  const rules = new JsonRules(job, options);
  const [first, pages] = await peekRecords(membersOfFile(pieces));
  if (isDump(first, job)) {
    for await (const page of pages) yield describedKeys(page, rules, job);
    return;
  }
  if (options.ttlColumn !== undefined)
    throw badInput(1, "the file is one object, so --ttl-column needs --whole-rows");
  if (hasNamedColumns(options)) {
    throw badInput(
      1,
      "the file is one object, so --key-column and --value-column need --whole-rows; without them, each of its fields becomes a key",
    );
  }
  const unseen = new Set(["key", "value"]);
  const noteName = (name: string): void => {
    if (unseen.size > 0 && unseen.delete(plainName(name)) && unseen.size === 0)
      job.warn(
        'the file is one object, so its fields "key" and "value" become two keys; to import it as one record, put it between [ and ]',
      );
  };
  for await (const page of pages) yield keysOf(page, rules, noteName);
}

function* keysOf(
  members: readonly JsonRecord[],
  rules: JsonRules,
  noteName: (name: string) => void,
): ItemPage {
  for (const { json, line } of members) {
    const object = `{${json}}`;
    try {
      for (const long of longValuesOf(object)) refuseOversized(long, 0);
      JSON.parse(object);
    } catch (error) {
      if (!(error instanceof Oversized)) throw badInput(line, shorten((error as Error).message));
      yield { kind: "refused", line, reason: error.message };
      continue;
    }
    const [name, value] = fieldOf(json);
    if (name === "kvs" && value.includes('"mod_revision"'))
      throw badInput(
        line,
        "the file is a reply of etcd whose fields were reordered; convert it with jq .kvs",
      );
    noteName(name);
    if (value !== "null" || rules.keeps(null, line)) yield keyOf(name, value, line);
  }
}

function keyOf(name: string, json: string, line: number): Item {
  try {
    const key = bytesOf(name);
    return {
      kind: "key",
      keyspace: undefined,
      key,
      value: { type: "string", bytes: bytesOf(exactValue(json, 0)) },
      expiresAtMs: undefined,
      line,
    };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { kind: "refused", line, reason: error.message };
  }
}
