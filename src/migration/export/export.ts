/**
 * Writes the keys, functions and search indexes of a running cluster into a file, as they were at one moment.
 * Only leaderless keyspaces have no such moment, and are read one key after another.
 */
import { dirname } from "node:path";
import type { Moment } from "../../../protocol/client/moment-requests.ts";
import { ADDED_FIELDS, type SearchIndex } from "../../../protocol/client/search-indexes.ts";
import { isDefaultKeyspace } from "../../../protocol/databases.ts";
import { LEVEL_10 } from "../../../protocol/feature-level.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { Client } from "../../client/cluster-client.ts";
import type { KeyspaceOptions } from "../../client/options.ts";
import type { FileHandle } from "../../env/env.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { describeIndex } from "../index-info.ts";
import type { IndexItem } from "../items.ts";
import { checkpoints, type Job, JobError } from "../job.ts";
import { atOneMoment, hasMoments } from "../moment.ts";
import { isRejection, retrying } from "../retries.ts";
import { checkSiblings } from "./check-siblings.ts";
import { CollectionPages } from "./collection-pages.ts";
import { HIDDEN_KEYS, momentKeys } from "./moment-keys.ts";
import type { ExportedKey, Output, OutputFormat } from "./output.ts";
import { readKeys } from "./read-keys.ts";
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
  /** The exported keyspaces whose keys may come from different moments. */
  readonly leaderless: string[];
}

/** A keyspace to export, and its name in the file. */
interface Selected {
  readonly name: string;
  /** `undefined`: the default keyspace. */
  readonly settings: Keyspace | undefined;
}

/** The file gets its name only when it is complete and durable. */
export async function exportFile(job: Job, client: Client, options: ExportOptions): Promise<ExportResult> {
  const { fs, random } = job.env;
  const { path } = options;
  const temporary = `${path}.${random.below(2 ** 30).toString(36)}.partial`;
  const isNew = !fs.exists(path);
  using files = new DisposableStack();
  const create = (name: string): FileHandle =>
    files.adopt(fs.open(name, "create"), (handle) => {
      handle.close();
      fs.remove(name);
    });
  const file = create(temporary);
  const result = await writeAll(
    job,
    client,
    options,
    file,
    new CollectionPages(() => create(`${temporary}.pages`)),
  );
  // A file without any key must not replace an earlier export just because the user may read nothing.
  if (result.keys === 0 && job.omissions.count("skipped") > 0) job.omissions.expectAccepted();
  await file.sync();
  result.bytes = file.size();
  job.signal.throwIfAborted();
  if (isNew && fs.exists(path))
    throw new JobError("EEXIST", `another program created ${path} during the export; choose another name`);
  fs.rename(temporary, path);
  await fs.syncDirectory(dirname(path));
  return result;
}

async function writeAll(
  job: Job,
  client: Client,
  options: ExportOptions,
  file: FileHandle,
  pages: CollectionPages,
): Promise<ExportResult> {
  const runner = Client.runnerOf(client);
  if (!(await hasMoments(job, runner)))
    throw new JobError(
      "BAD_REQUEST",
      `an export needs Flotilla ${LEVEL_10.since} on all nodes; until then, run the program of the earlier version`,
    );
  let writer: ExportWriter | undefined;
  try {
    await atOneMoment(job, runner, "export", (moment) => {
      writer?.stopCounting();
      file.truncate(0);
      writer = new ExportWriter(job, client, options, options.format(file, job), moment);
      return writer.writeMoment(pages);
    });
    return await writer!.finish();
  } finally {
    writer?.stopCounting();
  }
}

/** One attempt to write the file. */
class ExportWriter {
  readonly #job: Job;
  readonly #client: Client;
  readonly #options: ExportOptions;
  readonly #output: Output;
  readonly #moment: Moment;
  readonly #prefix: Uint8Array;
  readonly #result: ExportResult = {
    keys: 0,
    libraries: 0,
    indexes: 0,
    bytes: 0,
    omitted: [],
    leaderless: [],
  };
  readonly #selected: readonly Selected[];
  readonly #counting = new AbortController();

  constructor(job: Job, client: Client, options: ExportOptions, output: Output, moment: Moment) {
    this.#job = job;
    this.#client = client;
    this.#options = options;
    this.#output = output;
    this.#moment = moment;
    this.#prefix = options.prefix ?? new Uint8Array();
    this.#selected = this.#select();
  }

  async writeMoment(pages: CollectionPages): Promise<void> {
    const [job, client, moment, prefix] = [this.#job, this.#client, this.#moment, this.#prefix];
    job.progress.begin("exporting", "keys");
    void countKeys({ ...job, signal: this.#counting.signal }, client, this.#selected, prefix);
    if (this.#options.keyspace === undefined && this.#options.prefix === undefined)
      await this.#writeLibraries();
    for (const selected of this.#selected) {
      const { name: keyspace, settings } = selected;
      if (settings?.mode === "quorum") continue;
      const keys = momentKeys({ job, client, moment, keyspace, settings, prefix, pages });
      if ((await this.#writeKeyspace(selected, keys)) && this.#options.prefix === undefined)
        this.#writeIndexes(selected);
    }
  }

  /** Adds the leaderless keyspaces, for which the nodes need not keep their snapshots, and ends the file. */
  async finish(): Promise<ExportResult> {
    const [job, prefix, result] = [this.#job, this.#prefix, this.#result];
    for (const selected of this.#selected) {
      const { name: keyspace, settings } = selected;
      if (settings?.mode !== "quorum") continue;
      const client = await retrying(job, () => this.#client.keyspace(settings.name));
      // A leaderless keyspace holds only strings, so no value comes in parts.
      const keys = readKeys({ job, client, keyspace, prefix, settings }) as AsyncIterable<ExportedKey[]>;
      const checked =
        settings.quorum?.conflicts === "siblings" ? checkSiblings(job, client, settings, keys) : keys;
      if (await this.#writeKeyspace(selected, checked)) result.leaderless.push(settings.name);
    }
    this.stopCounting();
    for (const { keyspace, reason } of result.omitted) job.omissions.add("keyspaces", { keyspace }, reason);
    await this.#output.finish();
    return result;
  }

  stopCounting(): void {
    this.#counting.abort();
  }

  #select(): Selected[] {
    const { keyspace: only } = this.#options;
    const { keyspaces } = this.#moment;
    if (only !== undefined && !isDefaultKeyspace(only)) {
      const settings = keyspaces.find(({ name }) => name === only);
      if (settings === undefined)
        throw new JobError("NO_KEYSPACE", `there is no keyspace ${JSON.stringify(only)}`);
      return [{ name: DEFAULT_KEYSPACE, settings }];
    }
    const selected: Selected[] = [{ name: DEFAULT_KEYSPACE, settings: undefined }];
    for (const settings of only === undefined ? keyspaces : []) {
      const reason = this.#output.reasonToOmit(settings);
      if (reason === undefined) selected.push({ name: settings.name, settings });
      else this.#result.omitted.push({ keyspace: settings.name, reason });
    }
    return selected;
  }

  async #writeLibraries(): Promise<void> {
    const { hidesLibraries, libraries } = this.#moment;
    if (hidesLibraries)
      this.#job.omissions.add(
        "skipped",
        {},
        "the function libraries: the user has no permission for function|list",
      );
    for (const { code } of libraries) await this.#output.write({ kind: "library", code: bytesOfName(code) });
    this.#result.libraries = libraries.length;
  }

  #writeIndexes({ name, settings }: Selected): void {
    const { omissions } = this.#job;
    const subject = { keyspace: name, isPart: true };
    if (this.#moment.hidesIndexesOf.includes(settings?.id ?? 0))
      omissions.add(
        "indexes",
        subject,
        "the search indexes that the user may not read with FT._LIST and FT.INFO",
      );
    for (const index of this.#moment.indexes) {
      if (index.keyspace !== settings?.id) continue;
      if (this.#output.writeIndex === undefined)
        omissions.add("indexes", subject, `${describeIndex(index.name)}: only JSON Lines can hold it`);
      else {
        this.#output.writeIndex(itemOfIndex(index, name));
        this.#result.indexes++;
      }
    }
  }

  /** Resolves to `false` if the user may not read the keyspace. */
  async #writeKeyspace(
    { name, settings }: Selected,
    batches: AsyncIterable<Iterable<ExportedKey>>,
  ): Promise<boolean> {
    const { omissions, progress } = this.#job;
    const { mode = "raft", colocated, quorum } = settings ?? {};
    await this.#output.write({
      kind: "keyspace",
      name,
      options: { mode, colocated, ...quorum } as KeyspaceOptions,
    });
    const checkpoint = checkpoints(this.#job);
    try {
      for await (const items of batches) {
        const keysBefore = this.#result.keys;
        for (const item of items) {
          try {
            const written = this.#output.write(item);
            if (written !== undefined) await written;
            this.#result.keys++;
          } catch (error) {
            omissions.addError(item, error);
          }
        }
        // `readKeys` reports its own progress.
        if (mode === "raft") progress.advance(this.#result.keys - keysBefore);
        await checkpoint();
      }
      return true;
    } catch (error) {
      if (!isRejection(error)) throw error;
      omissions.add(
        "skipped",
        { keyspace: name },
        error.message.includes("may scan only") ? HIDDEN_KEYS : error.message,
      );
      return false;
    }
  }
}

function itemOfIndex({ name, args: words, aliases = [] }: SearchIndex, keyspace: string): IndexItem {
  const groups: string[][] = [[]];
  for (const word of words) {
    if (word === ADDED_FIELDS) groups.push([]);
    else groups.at(-1)!.push(word);
  }
  return { kind: "index", keyspace, name, args: groups[0]!, added: groups.slice(1), aliases };
}

/** Only the time left depends on the total, so the export neither waits for it nor fails with it. */
async function countKeys(
  job: Job,
  client: Client,
  selected: readonly Selected[],
  prefix: Uint8Array,
): Promise<void> {
  let total = 0;
  for (const { settings } of selected) {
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
