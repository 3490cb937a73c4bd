/**
 * A replica's side of Redis' replication protocol, for one primary. It receives the snapshot and the stream
 * into temporary files.
 */
import type { FileHandle } from "../../../env/env.ts";
import { concatBytes, equalBytes, utf8 } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { type Job, JobError, waited } from "../../job.ts";
import { ErrorReply, isUnreachable, type RedisLink } from "../redis/redis-link.ts";
import { factsOf } from "../redis/redis-server.ts";
import { RECONNECT_DELAY_MS } from "../redis/resuming-link.ts";
import { writeTemporary } from "../redis/temporary-file.ts";
import type { Position } from "./marks.ts";
import { Spool } from "./spool.ts";

export interface ReplicaDependencies {
  /** Its signal must end the links of `connect`. */
  readonly job: Job;
  connect(): Promise<RedisLink>;
  openFile(): FileHandle;
}

/** The primary cannot continue its stream, so the import needs a new snapshot. */
export class BacklogLost extends JobError {
  constructor(primary: string) {
    super(
      "BACKLOG_LOST",
      `the replication backlog of ${primary} no longer reaches back to the position of the copy`,
    );
  }
}

export class ReplicationRefused extends JobError {
  readonly reply: string;

  constructor(primary: string, error: string) {
    const permissions = error.startsWith("NOPERM") ? "Allow the user +psync and +replconf, or stop" : "Stop";
    super(
      "REPLICATION_REFUSED",
      `${primary} refuses replication, as managed services do: ${shorten(error)}. ${permissions} the programs that write, and import without --follow`,
    );
    this.reply = shorten(error.replace(/, with args beginning with.*/s, ""));
  }
}

type Origin = Omit<Position, "database">;

const ACKNOWLEDGE_EVERY_MS = 1000;
/** Valkey sends the deadlines of hash fields only to a replica of this version. */
const VALKEY_VERSION = "9.0.0";

export class RedisReplica {
  readonly spool: Spool;
  replicationId: string;
  /** The offset at which the spool begins. */
  readonly firstOffset: number;
  /** Resolves once the snapshot has arrived. `undefined`: the stream continues an earlier one. */
  readonly snapshot: Promise<FileHandle> | undefined;
  /** Why nothing more will arrive. */
  failure: unknown;
  /** The wall-clock time at which the connection was lost; `undefined`: it is up. */
  lostMs: number | undefined;
  readonly #deps: ReplicaDependencies;
  #link: RedisLink;
  #snapshotFile: FileHandle | undefined;
  #receivedOffset: number;
  #appliedOffset = 0;
  #isStreaming = false;

  private constructor(deps: ReplicaDependencies, link: RedisLink, origin: Origin, isFull: boolean) {
    this.#deps = deps;
    this.#link = link;
    this.spool = new Spool(deps.openFile);
    this.replicationId = origin.replicationId;
    this.firstOffset = origin.offset;
    this.#receivedOffset = origin.offset;
    this.snapshot = isFull ? duringSnapshot(link, this.#receiveSnapshot()) : undefined;
    this.#follow().catch((error) => {
      this.failure = error;
    });
  }

  /**
   * Without `from`, it asks for a snapshot. Throws `BacklogLost`. The replica ends with the job's signal, and
   * must then be closed.
   */
  static async attach(deps: ReplicaDependencies, from: Origin | undefined): Promise<RedisReplica> {
    const { link, origin } = await synchronize(deps, from);
    return new RedisReplica(deps, link, origin, from === undefined);
  }

  /** Tells the primary how much the target has, so that WAIT counts the copy as a replica. */
  acknowledge(offset = this.#appliedOffset): void {
    this.#appliedOffset = offset;
    if (this.#isStreaming) this.#link.send([acknowledgementOf(offset)]);
  }

  closeSnapshot(): void {
    this.#snapshotFile?.close();
    this.#snapshotFile = undefined;
  }

  close(): void {
    this.#link[Symbol.dispose]();
    this.closeSnapshot();
    this.spool.close();
  }

  /**
   * A snapshot has a length, or else ends with a mark. After the mark, the primary waits for an
   * acknowledgement.
   */
  async #receiveSnapshot(): Promise<FileHandle> {
    const link = this.#link;
    const header = await nextText(link);
    const [, length, mark] = /^\$(?:(\d{1,15})|EOF:(.{40}))$/.exec(header) ?? [];
    if (length === undefined && mark === undefined) throw link.unexpected();
    const file = this.#deps.openFile();
    this.#snapshotFile = file;
    const end = utf8(mark ?? "");
    const total = Number(length ?? Number.POSITIVE_INFINITY);
    let tail: Uint8Array = new Uint8Array(0);
    for (let size = 0; size < total; ) {
      const bytes = await link.bytes(total - size);
      writeTemporary(file, bytes, size);
      size += bytes.length;
      this.#deps.job.progress.advance(bytes.length);
      if (mark === undefined) continue;
      tail = concatBytes([tail, bytes.subarray(-end.length)]).subarray(-end.length);
      if (equalBytes(tail, end)) break;
    }
    return file;
  }

  async #follow(): Promise<void> {
    const { job } = this.#deps;
    await this.snapshot;
    void this.#acknowledgeRegularly();
    void this.#leaveAtShutdown();
    for (;;) {
      this.#isStreaming = true;
      this.acknowledge();
      const loss = await this.#receiveStream();
      this.#isStreaming = false;
      this.#link[Symbol.dispose]();
      job.signal.throwIfAborted();
      this.lostMs = job.env.clock.wallMs();
      job.warn(`lost the connection to ${this.#link.name} (${loss.code}); trying to connect again`);
      await this.#reconnect();
      this.lostMs = undefined;
      job.warn(`connected to ${this.#link.name} again`);
    }
  }

  /** Resolves with the error that ends the connection. */
  async #receiveStream(): Promise<JobError> {
    try {
      for (;;) {
        const bytes = await this.#link.bytes(Number.POSITIVE_INFINITY);
        this.spool.add({ bytes, receivedMs: Math.round(this.#deps.job.env.clock.wallMs()) });
        this.#receivedOffset += bytes.length;
      }
    } catch (error) {
      if (error instanceof JobError) return error;
      throw error;
    }
  }

  async #reconnect(): Promise<void> {
    const { job } = this.#deps;
    for (let reported = ""; ; ) {
      // Also before the first attempt, in case the primary closes each connection at once.
      await waited(job, RECONNECT_DELAY_MS, job.signal);
      job.signal.throwIfAborted();
      try {
        const { link, origin } = await synchronize(this.#deps, {
          replicationId: this.replicationId,
          offset: this.#receivedOffset,
        });
        this.#link = link;
        this.replicationId = origin.replicationId;
        return;
      } catch (error) {
        if (!isUnreachable(error)) throw error;
        if (error.message !== reported)
          job.warn(
            `${error.message}; still trying. If a Sentinel has failed over, run the command with the new primary`,
          );
        reported = error.message;
      }
    }
  }

  /** A primary disconnects a replica that is silent for `repl-timeout`. */
  async #acknowledgeRegularly(): Promise<void> {
    const { job } = this.#deps;
    while (await waited(job, ACKNOWLEDGE_EVERY_MS, job.signal)) this.acknowledge();
  }

  /**
   * A primary that shuts down waits until each replica has acknowledged its exact offset, or has
   * disconnected.
   */
  async #leaveAtShutdown(): Promise<void> {
    const { job, connect } = this.#deps;
    while (await waited(job, ACKNOWLEDGE_EVERY_MS, job.signal)) {
      if (!this.#isStreaming) continue;
      try {
        using link = await connect();
        const { isShuttingDown, replication } = await factsOf(link);
        if (isShuttingDown && this.#receivedOffset >= replication.offset) this.#link[Symbol.dispose]();
      } catch (error) {
        // The stream reports a primary that does not answer.
        if (!(error instanceof JobError)) throw error;
      }
    }
  }
}

/**
 * FAILOVER promotes the first replica whose acknowledged offset equals that of the primary, so the import
 * reports one byte less. WAIT still succeeds, because it appends its request for acknowledgements to the
 * stream. A new primary has the offset 0, and no stream has just one byte.
 */
function acknowledgementOf(offset: number): string[] {
  return ["REPLCONF", "ACK", `${Math.max(1, offset - 1)}`];
}

async function synchronize(
  { connect }: ReplicaDependencies,
  from: Origin | undefined,
): Promise<{ link: RedisLink; origin: Origin }> {
  const link = await connect();
  try {
    // A server that lacks one of these replies with an error, and goes on. But it would disconnect a user who
    // may not acknowledge.
    const capabilities = await link.call("REPLCONF", "capa", "eof", "capa", "psync2");
    if (capabilities instanceof ErrorReply && /^(NOPERM|ERR unknown command)/.test(capabilities.text))
      throw refusalOf(link, capabilities.text);
    await link.call("REPLCONF", "version", VALKEY_VERSION);
    const request = ["PSYNC", from?.replicationId ?? "?", `${from === undefined ? -1 : from.offset + 1}`];
    // Until the first acknowledgement, the primary assumes the offset 0.
    link.send([request, acknowledgementOf(0)]);
    const reply = await (from === undefined ? duringSnapshot(link, nextText(link)) : link.line());
    if (reply.startsWith("-")) throw refusalOf(link, reply.slice(1));
    const [word, replicationId, offset] = reply.split(" ");
    if (from !== undefined && word === "+CONTINUE")
      return { link, origin: { ...from, replicationId: replicationId ?? from.replicationId } };
    if (from !== undefined && (word === "" || word === "+FULLRESYNC")) throw new BacklogLost(link.name);
    if (!/^\+FULLRESYNC \w{40} \d{1,15}$/.test(reply)) throw link.unexpected();
    return { link, origin: { replicationId: replicationId!, offset: Number(offset) } };
  } catch (error) {
    link[Symbol.dispose]();
    throw error;
  }
}

/** A primary sends empty lines while it prepares a snapshot. */
async function nextText(link: RedisLink): Promise<string> {
  for (;;) {
    const line = await link.line();
    if (line !== "") return line;
  }
}

/** Explains a lost connection, because another run would probably lose it too. */
function duringSnapshot<Result>({ name }: RedisLink, work: Promise<Result>): Promise<Result> {
  return work.catch((cause) => {
    throw cause instanceof JobError && cause.code === "UNAVAILABLE" ? snapshotFailure(name, cause) : cause;
  });
}

function snapshotFailure(name: string, cause: unknown): JobError {
  return new JobError(
    "UNAVAILABLE",
    `${name} did not send its whole snapshot; its log says why. Either the save has failed, or the writes since its start have exceeded "client-output-buffer-limit replica". Remove the cause, and run the command again`,
    { cause },
  );
}

function refusalOf({ name }: RedisLink, error: string): JobError {
  if (error.startsWith("ERR BGSAVE failed")) return snapshotFailure(name, error);
  if (/^(LOADING|NOMASTERLINK|BUSY|MASTERDOWN)/.test(error))
    return new JobError(
      "UNAVAILABLE",
      `${name} cannot serve a replica now: ${shorten(error)}; try again later`,
    );
  return new ReplicationRefused(name, error);
}
