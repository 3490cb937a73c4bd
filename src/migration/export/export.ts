/**
 * Writes the keys, functions and search indexes of a running cluster into a file. It reads them one after
 * another, not at one moment.
 */
import { dirname } from "node:path";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import type { Client } from "../../client/cluster-client.ts";
import type { KeyspaceOptions } from "../../client/options.ts";
import { askerOf, describeIndex, readIndexes } from "../index-info.ts";
import { checkpoints, type Job, JobError } from "../job.ts";
import { Refusals } from "../refusals.ts";
import { isRejection, retrying } from "../retries.ts";
import type { Output, OutputFormat } from "./output.ts";
import { Vanished } from "./read-collection.ts";
import { readKeys } from "./read-keys.ts";
import { field } from "./read-stream.ts";
import { scanPages } from "./scan-pages.ts";

export interface ExportOptions {
  readonly path: string;
  readonly format: OutputFormat;
  /** Exports only this keyspace, as if it were the default one. */
  readonly keyspace: string | undefined;
  readonly prefix: Uint8Array | undefined;
}

export interface ExportResult {
  keys: number;
  libraries: number;
  indexes: number;
  bytes: number;
  /** The keyspaces that the format cannot hold. */
  readonly omitted: { readonly keyspace: string; readonly reason: string }[];
  readonly refusals: Refusals;
}

/** A keyspace to export, and its name in the file. */
interface Selected {
  readonly name: string;
  readonly client: Client;
  readonly settings: Keyspace | undefined;
}

const NEEDS_PREFIX =
  "the user may read only some keys; name them with --prefix, such as app: for the pattern ~app:*";

/** The file gets its name only when it is complete and durable. */
export async function exportFile(job: Job, client: Client, options: ExportOptions): Promise<ExportResult> {
  const { fs, random } = job.env;
  const { path } = options;
  const result: ExportResult = {
    keys: 0,
    libraries: 0,
    indexes: 0,
    bytes: 0,
    omitted: [],
    refusals: new Refusals(job),
  };
  const temporary = `${path}.${random.below(2 ** 30).toString(36)}.partial`;
  const isNew = !fs.exists(path);
  const file = fs.open(temporary, "create");
  try {
    const output = options.format(file, job);
    await writeAll(job, client, options, output, result);
    await output.finish();
    await file.sync();
    result.bytes = file.size();
    job.signal.throwIfAborted();
    if (isNew && fs.exists(path))
      throw new JobError("EEXIST", `another program created ${path} during the export; choose another name`);
    fs.rename(temporary, path);
    await fs.syncDirectory(dirname(path));
    return result;
  } finally {
    file.close();
    fs.remove(temporary);
  }
}

async function writeAll(
  job: Job,
  client: Client,
  options: ExportOptions,
  output: Output,
  result: ExportResult,
): Promise<void> {
  const selected = await selectKeyspaces(job, client, options, output, result);
  job.progress.begin("exporting", "keys");
  const prefix = options.prefix ?? new Uint8Array();
  const over = new AbortController();
  void countKeys({ ...job, signal: over.signal }, selected, prefix);
  try {
    if (options.keyspace === undefined && options.prefix === undefined)
      await writeLibraries(job, client, output, result);
    let unread = 0;
    for (const keyspace of selected) {
      try {
        await writeKeyspace(job, keyspace, prefix, output, result);
        if (options.prefix === undefined) await writeIndexes(job, keyspace, output, result);
      } catch (error) {
        if (!isRejection(error)) throw error;
        const reason = error.message.includes("may scan only") ? NEEDS_PREFIX : error.message;
        // A file without any keyspace must not replace an earlier export.
        if (++unread === selected.length) throw new JobError(error.code, reason);
        result.refusals.add({ keyspace: keyspace.name }, reason);
      }
    }
  } finally {
    over.abort();
  }
}

async function selectKeyspaces(
  job: Job,
  client: Client,
  { keyspace: only }: ExportOptions,
  output: Output,
  { omitted }: ExportResult,
): Promise<Selected[]> {
  const all = await retrying(job, () => client.listKeyspaces());
  const open = (name: string): Promise<Client> => retrying(job, () => client.keyspace(name));
  if (only !== undefined)
    return [
      { name: DEFAULT_KEYSPACE, client: await open(only), settings: all.find(({ name }) => name === only) },
    ];
  const selected: Selected[] = [{ name: DEFAULT_KEYSPACE, client, settings: undefined }];
  for (const settings of all) {
    const { name } = settings;
    const reason = output.reasonToOmit(settings);
    if (reason === undefined) selected.push({ name, client: await open(name), settings });
    else omitted.push({ keyspace: name, reason });
  }
  return selected;
}

/** Only the time left depends on the total, so the export neither waits for it nor fails with it. */
async function countKeys(job: Job, selected: readonly Selected[], prefix: Uint8Array): Promise<void> {
  let total = 0;
  for (const { client, settings } of selected) {
    try {
      for await (const page of scanPages({ job, client, settings, prefix }, SCAN_ENTRIES_MAX, true)) {
        if (job.signal.aborted) return;
        total += page.length;
      }
    } catch (error) {
      if (!isRejection(error)) return;
    }
  }
  job.progress.setTotal(total);
}

async function writeLibraries(job: Job, client: Client, output: Output, result: ExportResult): Promise<void> {
  let libraries: Map<Uint8Array, unknown>[] = [];
  try {
    libraries = await retrying(job, () => client.commandBytes(["FUNCTION", "LIST", "WITHCODE"]));
  } catch (error) {
    if (!isRejection(error)) throw error;
    result.refusals.add({}, `the function libraries: ${error.message}`);
  }
  for (const library of libraries)
    await output.write({ kind: "library", code: field(library, "library_code") });
  result.libraries = libraries.length;
}

async function writeIndexes(
  job: Job,
  { name, client, settings }: Selected,
  output: Output,
  result: ExportResult,
): Promise<void> {
  if (settings?.mode === "quorum") return;
  for (const item of await readIndexes(askerOf(job, client), name)) {
    if (item.kind === "refused") result.refusals.add(item, item.reason);
    else if (output.writeIndex === undefined)
      job.warn(`left out ${describeIndex(item.name)} of keyspace ${name}: only JSON Lines can hold it`);
    else {
      output.writeIndex(item);
      result.indexes++;
    }
  }
}

async function writeKeyspace(
  job: Job,
  { name, client, settings }: Selected,
  prefix: Uint8Array,
  output: Output,
  result: ExportResult,
): Promise<void> {
  const { mode = "raft", colocated, quorum } = settings ?? {};
  await output.write({ kind: "keyspace", name, options: { mode, colocated, ...quorum } as KeyspaceOptions });
  const { refusals } = result;
  const checkpoint = checkpoints(job);
  for await (const items of readKeys({ job, client, keyspace: name, prefix, settings, refusals })) {
    for (const item of items) {
      try {
        const written = output.write(item);
        if (written !== undefined) await written;
        result.keys++;
      } catch (error) {
        if (!(error instanceof Vanished)) refusals.addError(item, error);
      }
    }
    await checkpoint();
  }
}
