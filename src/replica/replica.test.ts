import { describe, expect, test } from "bun:test";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import { groupId, keyspaceId, logIndex, nodeId, shardId, term } from "../../protocol/ids.ts";
import type { LogCommand } from "../../protocol/log/log-command.ts";
import {
  type Call,
  type ClientResponse,
  NO_SESSION,
  type Put,
  type WriteRequest,
} from "../../protocol/messages.ts";
import { encodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import type { AppendRequest, GroupMessage, Heartbeat } from "../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { dataPathOf } from "../../test/support/replica/data-path.ts";
import { type LoggedWrite, oldCommands } from "../../test/support/replica/old-commands.ts";
import { FAST_LINKS, plentiful } from "../../test/support/replica/plentiful.ts";
import { entriesFrom, ScriptedCore } from "../../test/support/replica/scripted-core.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { timeBudget } from "../../test/support/work-meters.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { DEFAULT_BACKLOG } from "../memory/memory-shares.ts";
import { initialConfiguration, type Membership } from "../raft/configuration.ts";
import type { HardState, LogReader } from "../raft/types.ts";
import { WORK } from "../time/kinds.ts";
import { LARGE_BYTES } from "../time/pauses.ts";
import { decodeMeta, emptyMeta, encodeMeta } from "./group-meta.ts";
import { EntryBuffers } from "./log/entry-buffers.ts";
import { LogDamageError } from "./log/log-errors.ts";
import { DEFAULT_LOG_STORE_OPTIONS, LogStore } from "./log/log-store.ts";
import { type HostedReplicaDependencies, Replica } from "./replica.ts";
import { RequestStats } from "./request-stats.ts";
import { GroupSpace } from "./snapshot/group-space.ts";
import { DEFAULT_SNAPSHOT_SIZES } from "./snapshot/snapshot-format.ts";
import { SnapshotSender } from "./snapshot/snapshot-sender.ts";
import { ApplyBuffer } from "./state/apply-buffer.ts";
import { EngineKeys } from "./state/engine-keys.ts";
import { EntryEncoder } from "./state/entry-codec.ts";
import { KeyValueMachine } from "./state/key-value-machine.ts";

const TIMEOUT_MS = 5000;
const GROUP = groupId(1);
const SHARD = shardId(0);

const put = (key: string, value: string): Put => ({
  kind: "put",
  stamp: NO_SESSION,
  key: utf8(key),
  value: utf8(value),
  condition: "always",
});
const OPEN_SESSION: LoggedWrite = { kind: "openSession", shard: SHARD };

/** The only call in these tests: its text is appended to the key, and the new value is the reply. */
const append = (key: string, text: string, stamp = NO_SESSION): Call => ({
  kind: "call",
  stamp,
  key: utf8(key),
  commands: utf8(text),
  protocolVersion: 2,
});

const isWrite = (command: LogCommand | LoggedWrite): command is LoggedWrite => command.kind in REQUEST_KINDS;

/** The data of an entry with these commands. */
function dataOf(
  timeMs: number,
  replicatedIndex: number,
  ...commands: (LogCommand | LoggedWrite)[]
): Uint8Array {
  const batch = new EntryEncoder(new EntryBuffers(1024));
  for (const command of commands) batch.add(isWrite(command) ? oldCommands(command) : command);
  return batch.take(timeMs, logIndex(replicatedIndex));
}

/** A shard on a disk and an engine in memory, with a scripted core. */
function setUp(
  disk = new MemoryFileSystem(),
  meta?: Uint8Array,
  flushed?: Promise<void>,
  log = DEFAULT_LOG_STORE_OPTIONS,
) {
  const time = { nowMs: 1000, wallMs: 5000, suspensions: 0 };
  const engine = new MemoryEngine();
  const buffer = new ApplyBuffer(engine);
  const logStore = LogStore.open({ fs: disk, background: inlineBackground(disk) }, "/log", log);
  const core = new ScriptedCore();
  const sent: GroupMessage[] = [];
  const awake = { count: 0 };
  const keys = new EngineKeys();
  const turnEnds: (() => void)[] = [];
  const budget = timeBudget({
    nowMs: () => time.nowMs,
    endOfTurn: (callback) => void turnEnds.push(callback),
  });
  const machine = KeyValueMachine.create(shardRange(SHARD), buffer, keys, { charge: budget.charge });
  const failures: Error[] = [];
  const parts: HostedReplicaDependencies = {
    self: nodeId("n1"),
    group: GROUP,
    clock: { nowMs: () => time.nowMs, wallMs: () => time.wallMs },
    time: budget,
    suspensions: { check: () => time.suspensions },
    logStore,
    ...dataPathOf(machine),
    space: new GroupSpace({ shards: shardRange(SHARD), writeBack() {} }, engine, keys),
    streams: plentiful(1),
    links: FAST_LINKS,
    snapshots: DEFAULT_SNAPSHOT_SIZES,
    flushEngine: () => flushed ?? engine.flush(),
    log: { info: () => {}, warn: () => {}, debug: () => {}, error: () => {} },
    hasLeaderlessData: () => true,
    fail: (error) => void failures.push(error),
    buffers: new EntryBuffers(1024),
    stats: new RequestStats(),
    limits: {
      entryBytesMax: 1000,
      backlog: DEFAULT_BACKLOG,
      waitingRequestsMax: 4,
      electionTicks: 10,
      quiesceTicks: 40,
    },
    send: (_group, message) => void sent.push(message),
    wake: () => void awake.count++,
  };
  let built: { log: LogReader; hardState: HardState; applied: number; members: Membership } | undefined;
  const shard = Replica.recover(
    parts,
    meta ? decodeMeta(meta) : emptyMeta(initialConfiguration([nodeId("n1"), nodeId("n2")])),
    (log, hardState, applied, members) => {
      built = { log, hardState, applied, members };
      return core;
    },
  );
  const answers: [number, ClientResponse][] = [];
  const sink: ReplySink = {
    reply: (id, response) => {
      const isValue = response.kind === "value";
      answers.push([id, isValue ? { ...response, value: response.value?.slice() } : response]);
    },
  };
  return {
    shard,
    core,
    logStore,
    time,
    sent,
    answers,
    sink,
    disk,
    machine,
    awake,
    built: built!,
    /** Drives the shard as the host does at the end of a turn. */
    turn: () => {
      shard.advance(true);
      parts.time.run(WORK.applying, () => shard.applyCommitted(time.nowMs));
      buffer.commit();
      shard.reads.serve(time.nowMs);
      for (const endTurn of turnEnds.splice(0)) endTurn();
    },
    write: (id: number, request: WriteRequest) => shard.write(shardId(0), request, sink, id, time.nowMs),
    read: (id: number, key: string) =>
      shard.reads.add(
        shardId(0),
        { kind: "get", key: utf8(key), consistency: "linearizable" },
        sink,
        id,
        time.nowMs,
      ),
    readStale: (key: string) => {
      shard.reads.readStale(
        shardId(0),
        { kind: "get", key: utf8(key), consistency: "stale" },
        sink,
        0,
        time.nowMs,
      );
      const [, response] = answers.pop()!;
      return response.kind === "value" ? { value: response.value, ageMs: response.ageMs } : undefined;
    },
    flush: async () => {
      shard.flushStarted();
      await logStore.flush();
      shard.flushEnded(time.nowMs);
    },
  };
}

const kinds = (answers: readonly [number, ClientResponse][]) =>
  answers.map(([id, response]) => [id, response.kind === "error" ? response.error : response.kind]);

const ENVELOPE = { from: nodeId("n2"), to: nodeId("n1"), term: term(1) };
const heartbeat = (commit: number): Heartbeat => ({
  kind: "heartbeat",
  ...ENVELOPE,
  commit: logIndex(commit),
  readRound: 0,
  quiesce: false,
});
const appendRequest = (commit: number): AppendRequest => ({
  kind: "append",
  ...ENVELOPE,
  prevIndex: logIndex(commit),
  prevTerm: term(1),
  commit: logIndex(commit),
  entries: entriesFrom(commit + 1, 1, [dataOf(1, 0)]),
});
const VOTE: GroupMessage = { kind: "voteReply", ...ENVELOPE, preVote: false, granted: true };

test("writes of one turn share an entry, and get their replies when it is applied", () => {
  const { core, turn, write, answers } = setUp();
  core.lead(2);
  write(1, put("a", "1"));
  write(2, { kind: "delete", stamp: NO_SESSION, key: utf8("b") });
  turn();
  expect(core.proposed).toHaveLength(1);
  expect(answers).toEqual([]);
  core.script({ committed: entriesFrom(1, 2, core.proposed) });
  turn();
  expect(answers).toEqual([
    [1, { kind: "boolean", value: true }],
    [2, { kind: "boolean", value: false }],
  ]);
});

test("an entry does not grow much beyond its limit", () => {
  const { core, turn, write } = setUp();
  core.lead(1);
  write(1, put("a", "x".repeat(900)));
  write(2, put("b", "x".repeat(900)));
  write(3, put("c", "x".repeat(900)));
  turn();
  expect(core.proposed).toHaveLength(2);
});

test("a replica asks what is committed while clients read from it", async () => {
  const { core, turn, readStale, flush, time } = setUp();
  const append = async () => {
    core.script({ messagesAfterSync: [VOTE], entries: entriesFrom(1, 1, [dataOf(1, 0)]) });
    turn();
    await flush();
  };
  await append();
  expect(core.asked).toBe(0);
  readStale("k");
  readStale("k");
  expect(core.asked).toBe(1);
  await append();
  expect(core.asked).toBe(2);
  time.nowMs += 2_000;
  await append();
  expect(core.asked).toBe(2);
});

test("a write to a former leader is refused and not applied", () => {
  const { turn, write, answers } = setUp();
  write(1, put("a", "1"));
  turn();
  expect(kinds(answers)).toEqual([[1, "NOT_LEADER"]]);
});

test("too many waiting writes, or reads, are refused", () => {
  const { core, write, read, answers } = setUp();
  core.lead(1);
  for (let id = 1; id <= 5; id++) write(id, put("a", "1"));
  for (let id = 11; id <= 15; id++) read(id, "a");
  expect(kinds(answers)).toEqual([
    [5, "OVERLOADED"],
    [15, "OVERLOADED"],
  ]);
});

test("stale scans wait in the same queue as other reads, while stale gets never wait", () => {
  const { core, shard, answers, sink, read, readStale, time } = setUp();
  core.lead(1);
  const page = { kind: "scan", start: utf8(""), end: undefined, limit: 1, keysOnly: true } as const;
  const scan = (id: number) =>
    shard.reads.readStale(
      shardId(0),
      { ...page, consistency: "stale", shard: undefined },
      sink,
      id,
      time.nowMs,
    );
  for (let id = 1; id <= 2; id++) read(id, "a");
  for (let id = 11; id <= 13; id++) scan(id);
  expect(shard.reads.waiting).toBe(4);
  expect(kinds(answers)).toEqual([[13, "OVERLOADED"]]);
  expect(readStale("a")).toBeDefined();
});

test("a leader that hears no majority steps down, and answers the writes in its log at once", () => {
  const { shard, core, write, answers, turn } = setUp();
  core.lead(1);
  write(1, put("a", "1"));
  turn();
  shard.tick(TIMEOUT_MS);
  expect(answers).toEqual([]);
  core.onTick = () => {
    core.role = "follower";
    core.leader = undefined;
  };
  shard.tick(TIMEOUT_MS);
  expect(kinds(answers)).toEqual([[1, "TIMEOUT"]]);
});

test("a deposed leader answers the writes in its log after half an election timeout, though it hears the next leader", () => {
  const { shard, core, write, answers, turn } = setUp();
  for (let tick = 0; tick < 20; tick++) shard.tick(TIMEOUT_MS);
  core.lead(1);
  write(1, put("a", "1"));
  turn();
  core.role = "follower";
  for (let tick = 1; tick < 5; tick++) shard.tick(TIMEOUT_MS);
  expect(answers).toEqual([]);
  shard.tick(TIMEOUT_MS);
  expect(kinds(answers)).toEqual([[1, "TIMEOUT"]]);
});

describe("transactions", () => {
  const textOf = ([id, response]: [number, ClientResponse]): [number, unknown] => [
    id,
    response.kind === "value"
      ? fromUtf8(response.value!)
      : response.kind === "error"
        ? response.error
        : (response as { value?: unknown }).value,
  ];
  /** A leader, and a function that commits and applies all that it has proposed. */
  const leader = () => {
    const parts = setUp();
    const { core, turn, answers } = parts;
    core.lead(1);
    let committed = 0;
    const commit = () => {
      const entries = core.proposed.slice(committed);
      core.script({ committed: entriesFrom(committed + 1, 1, entries) });
      committed += entries.length;
      turn();
      return answers.splice(0).map(textOf);
    };
    return { ...parts, commit };
  };

  test("see pending writes without waiting for them, and respond only after their commit", () => {
    const { core, turn, write, answers, commit, readStale } = leader();
    write(1, put("a", "1"));
    write(2, append("a", "2"));
    turn();
    write(3, append("a", "3"));
    turn();
    write(4, { ...put("a", "x"), condition: "ifAbsent" });
    turn();
    expect(core.proposed).toHaveLength(3);
    expect(answers).toEqual([]);
    expect(readStale("a")?.value).toBeUndefined();
    expect(commit()).toEqual([
      [1, true],
      [2, "12"],
      [3, "123"],
      [4, false],
    ]);
  });

  test("of a new term wait for the earlier entries, and do not see the pending writes of an earlier term", () => {
    const { core, turn, write, answers } = leader();
    write(1, put("a", "lost"));
    turn();
    write(2, put("b", "lost"));
    turn();
    core.lead(3);
    write(3, append("a", "+"));
    write(4, append("b", "+"));
    turn();
    expect(core.proposed).toHaveLength(2);
    core.script({
      committed: [
        ...entriesFrom(1, 2, [dataOf(1, 0, put("a", "won"))]),
        ...entriesFrom(2, 3, [dataOf(1, 0)]),
      ],
    });
    turn();
    turn();
    core.script({ committed: entriesFrom(3, 3, core.proposed.slice(2)) });
    turn();
    expect(answers.map(textOf)).toEqual([
      [1, "NOT_LEADER"],
      [2, "NOT_LEADER"],
      [3, "won+"],
      [4, "+"],
    ]);
  });

  test("wait for a pending drop of their keyspace", () => {
    const { shard, turn, write, commit } = leader();
    shard.proposeRaw({ kind: "keepKeyspaces", drops: 1, next: keyspaceId(2), live: [] });
    write(1, { ...append("a", "1"), keyspace: keyspaceId(1) });
    turn();
    expect(commit()).toEqual([]);
    turn();
    expect(commit()).toEqual([[1, "NO_KEYSPACE"]]);
  });

  test("that rewrite long values are applied over several turns", () => {
    const { shard, core, turn } = setUp();
    const target = { shard: SHARD, keyspace: undefined, key: utf8("a"), event: "" };
    const splice = { kind: "splice", ...target, offset: 8_000_000, length: 1, value: utf8("x") } as const;
    // Each of these moves the whole value.
    const insert = { ...splice, offset: 0, length: 0 };
    const edits = [splice, ...Array<typeof insert>(14).fill(insert)].map((edit, n) =>
      dataOf(1, 0, { kind: "effects", revision: n + 2, completion: undefined, mutations: [edit] }),
    );
    core.script({ committed: entriesFrom(1, 1, [dataOf(1, 0, put("a", "")), ...edits]) });
    turn();
    expect(shard.appliedIndex).toBe(logIndex(12));
    core.script({ committed: entriesFrom(17, 1, [dataOf(1, 0)]) });
    turn();
    expect(shard.appliedIndex).toBe(logIndex(17));
  });

  test("of a session take effect once, and a retry gets the same reply", () => {
    const { turn, write, commit } = leader();
    write(1, OPEN_SESSION);
    turn();
    const [[, session] = []] = commit();
    const stamp = { session: Number(session), sequence: 1, acknowledgedBelow: 1 };
    write(2, append("a", "1", stamp));
    turn();
    expect(commit()).toEqual([[2, "1"]]);
    write(3, append("a", "1", stamp));
    turn();
    expect(commit()).toEqual([[3, "1"]]);
    // Both copies wait for the log, and only the first one is executed.
    write(4, append("b", "1"));
    write(5, append("a", "2", { ...stamp, sequence: 2 }));
    write(6, append("a", "2", { ...stamp, sequence: 2 }));
    write(7, append("a", "3"));
    turn();
    expect(commit()).toEqual([
      [4, "1"],
      [5, "12"],
      [6, "12"],
      [7, "123"],
    ]);
  });

  test("are refused when leadership is lost, and when they have waited too long", () => {
    const { core, shard, turn, write, answers, time } = leader();
    write(1, put("a", "1"));
    turn();
    write(2, append("a", "2"));
    time.nowMs += TIMEOUT_MS + 1;
    shard.tick(TIMEOUT_MS);
    expect(kinds(answers.splice(0)).sort()).toEqual([
      [1, "TIMEOUT"],
      [2, "UNAVAILABLE"],
    ]);
    write(3, append("a", "2"));
    core.role = "follower";
    turn();
    expect(kinds(answers)).toEqual([[3, "NOT_LEADER"]]);
  });
});

test("writes that the log does not take are refused after a while", () => {
  const { shard, core, write, answers, turn, time } = setUp();
  core.lead(1);
  write(1, put("a", "1"));
  // The disk hangs or is full, so the host lets the shard propose nothing.
  shard.advance(false);
  time.nowMs += TIMEOUT_MS;
  shard.tick(TIMEOUT_MS);
  expect(answers).toEqual([]);
  time.nowMs++;
  shard.tick(TIMEOUT_MS);
  expect(kinds(answers)).toEqual([[1, "UNAVAILABLE"]]);
  expect(shard.hasQueuedWrites).toBe(false);
  write(2, put("b", "2"));
  turn();
  core.script({ committed: entriesFrom(1, 1, core.proposed) });
  turn();
  expect(kinds(answers).slice(1)).toEqual([[2, "boolean"]]);
});

test("a proposal that times out gets no second reply when it is applied", () => {
  const { shard, core, write, turn, answers, time } = setUp();
  core.lead(1);
  write(1, put("a", "1"));
  turn();
  time.nowMs += TIMEOUT_MS + 1;
  shard.tick(TIMEOUT_MS);
  core.script({ committed: entriesFrom(1, 1, core.proposed) });
  turn();
  expect(kinds(answers)).toEqual([[1, "TIMEOUT"]]);
});

test("messages that depend on a log write, and its report to the core, wait until it is durable", async () => {
  const { core, turn, flush, sent, shard } = setUp();
  core.script({
    entries: entriesFrom(1, 1, [dataOf(1, 0)]),
    messages: [heartbeat(0)],
    messagesAfterSync: [VOTE],
  });
  turn();
  expect(sent.map(({ kind }) => kind)).toEqual(["heartbeat"]);
  expect(core.persistedUpTo).toEqual([]);
  await flush();
  expect(sent.map(({ kind }) => kind)).toEqual(["heartbeat", "voteReply"]);
  expect(core.persistedUpTo).toEqual([[1, 1]]);
  // Without a write under way such messages leave at once.
  core.script({ messagesAfterSync: [VOTE] });
  shard.advance(true);
  expect(sent).toHaveLength(3);
});

test("messages during a flush wait for it, or for the next flush if they come with writes", async () => {
  const { shard, core, logStore, sent } = setUp();
  core.script({ entries: entriesFrom(1, 1, [dataOf(1, 0)]) });
  shard.advance(true);
  shard.flushStarted();
  const flushing = logStore.flush();
  core.script({ messagesAfterSync: [VOTE] });
  shard.advance(true);
  core.script({ entries: entriesFrom(2, 1, [dataOf(1, 0)]), messagesAfterSync: [VOTE] });
  shard.advance(true);
  expect(sent).toHaveLength(0);
  await flushing;
  shard.flushEnded(0);
  expect(sent).toHaveLength(1);
  expect(core.persistedUpTo).toEqual([[1, 1]]);
  shard.flushStarted();
  await logStore.flush();
  shard.flushEnded(0);
  expect(sent).toHaveLength(2);
  expect(core.persistedUpTo).toEqual([
    [1, 1],
    [2, 1],
  ]);
});

test("a read waits for its round, then until the committed entries are applied", () => {
  const { core, turn, read, answers } = setUp();
  core.lead(1);
  read(1, "a");
  turn();
  core.script({ reads: [{ round: 1, index: logIndex(1) }] });
  turn();
  expect(answers).toEqual([]);
  core.script({ committed: entriesFrom(1, 1, [dataOf(1, 0, put("a", "new"))]) });
  turn();
  expect(answers).toEqual([[1, { kind: "value", value: utf8("new"), ageMs: 0 }]]);
});

const putUntil = (key: string, ttlMs: number): LoggedWrite => ({
  kind: "putWith",
  stamp: NO_SESSION,
  key: utf8(key),
  value: utf8("1"),
  condition: "always",
  expiry: "after",
  expiryMs: ttlMs,
  answersOld: false,
});

/** A leader whose key "a" has expired by the clock but not by the log. */
function setUpOverdue() {
  const world = setUp();
  const { core, turn, time } = world;
  core.script({ committed: entriesFrom(1, 1, [dataOf(5000, 0, putUntil("a", 100), put("b", "2"))]) });
  turn();
  core.lead(2);
  core.lastIndex = logIndex(1);
  time.wallMs = 5100;
  return world;
}

test("a read that finds a key expired only by the clock waits for the log time", () => {
  const { core, turn, read, time, answers } = setUpOverdue();
  time.wallMs = 5099;
  read(1, "a");
  turn();
  core.script({ reads: [{ round: 1, index: logIndex(1) }] });
  turn();
  expect(answers).toEqual([[1, { kind: "value", value: utf8("1"), ageMs: 0 }]]);
  time.wallMs = 5100;
  for (const [id, key] of ["a", "b", "none"].entries()) read(id + 2, key);
  turn();
  core.script({ reads: [{ round: 2, index: logIndex(1) }] });
  turn();
  // The other reads need no entry.
  expect(kinds(answers.slice(1))).toEqual([
    [3, "value"],
    [4, "value"],
  ]);
  expect(core.proposed).toHaveLength(1);
  turn();
  expect(answers).toHaveLength(3);
  core.script({ committed: entriesFrom(2, 2, core.proposed) });
  turn();
  expect(answers[3]).toEqual([2, { kind: "value", value: undefined, ageMs: 0 }]);
});

test("a former leader does not answer with a key that has expired by the clock", () => {
  const { core, turn, read, answers } = setUpOverdue();
  read(1, "a");
  turn();
  core.role = "follower";
  core.script({ reads: [{ round: 1, index: logIndex(1) }] });
  turn();
  expect(kinds(answers)).toEqual([[1, "NOT_LEADER"]]);
  expect(core.proposed).toEqual([]);
});

test("an idle leader moves the log time, more often while keys wait to expire", () => {
  const stampedAt = (command: LoggedWrite, ...wallMs: number[]) => {
    const { shard, core, turn, time } = setUp();
    // A group at revision 0 would log such a record at once.
    const record = { kind: "effects", revision: 2, completion: undefined, mutations: [] } as const;
    core.script({ committed: entriesFrom(1, 1, [dataOf(5000, 0, command), dataOf(5000, 0, record)]) });
    turn();
    core.lead(2);
    return wallMs.map((now) => {
      time.wallMs = now;
      shard.compactor.compact(logIndex(0), 0, false);
      return core.proposed.length;
    });
  };
  expect(stampedAt(put("a", "1"), 604_999, 605_000)).toEqual([0, 1]);
  expect(stampedAt(putUntil("a", 9_999_999), 64_999, 65_000)).toEqual([0, 1]);
});

test("reads are refused if leadership is lost before their round is confirmed", () => {
  const { core, turn, read, answers } = setUp();
  core.lead(1);
  read(1, "a");
  turn();
  core.script({ lostReadsUpTo: 1 });
  turn();
  expect(kinds(answers)).toEqual([[1, "UNAVAILABLE"]]);
});

test("a confirmed read is served, even if leadership is lost in the same turn", () => {
  const { core, turn, read, answers } = setUp();
  core.lead(1);
  read(1, "a");
  turn();
  read(2, "a");
  turn();
  core.script({ reads: [{ round: 1, index: logIndex(0) }], lostReadsUpTo: 2 });
  turn();
  expect(kinds(answers)).toEqual([
    [2, "UNAVAILABLE"],
    [1, "value"],
  ]);
});

test("a stale read reports how long ago this replica was up to date", () => {
  const { shard, core, turn, readStale, time } = setUp();
  expect(readStale("a")?.ageMs).toBe(Number.MAX_SAFE_INTEGER);
  const entries = entriesFrom(1, 1, [dataOf(1, 0, put("a", "1"))]);
  core.script({ entries, committed: entries });
  turn();
  shard.receive(heartbeat(1));
  time.nowMs += 40;
  expect(readStale("a")).toEqual({ value: utf8("1"), ageMs: 40 });
  // The leader is ahead, so its heartbeat has no date, and this replica's data gets older.
  shard.receive(appendRequest(2));
  time.nowMs += 40;
  shard.receive(heartbeat(1), Number.NEGATIVE_INFINITY);
  expect(readStale("a")?.ageMs).toBe(80);
  // A message that was on its way for long says little about now.
  shard.receive(heartbeat(1), time.nowMs - 30);
  expect(readStale("a")?.ageMs).toBe(30);
});

test("after a suspension of the machine, the age is unknown until the leader is heard", () => {
  const { shard, core, turn, readStale, time } = setUp();
  const entries = entriesFrom(1, 1, [dataOf(1, 0, put("a", "1"))]);
  core.script({ entries, committed: entries });
  turn();
  shard.receive(heartbeat(1));
  expect(readStale("a")?.ageMs).toBe(0);
  time.suspensions++;
  expect(readStale("a")?.ageMs).toBe(Number.MAX_SAFE_INTEGER);
  shard.receive(heartbeat(1));
  expect(readStale("a")?.ageMs).toBe(0);
});

test("the first commit index of a new leader does not show that a replica is up to date", () => {
  const { shard, core, turn, readStale, time } = setUp();
  const entries = entriesFrom(1, 1, [dataOf(1, 0, put("a", "1"))]);
  core.script({ entries, committed: entries });
  turn();
  shard.receive(heartbeat(1));
  time.nowMs += 40;
  // Its predecessor may have committed more.
  shard.receive({ ...heartbeat(1), term: term(2) });
  expect(readStale("a")?.ageMs).toBe(40);
});

test("a leader's data are as old as its last contact with a majority", () => {
  const { core, shard, turn, readStale, time } = setUp();
  core.membership = {
    index: logIndex(0),
    configuration: initialConfiguration(["n1", "n2", "n3"].map(nodeId)),
  };
  const entries = entriesFrom(1, 1, [dataOf(1, 0, put("a", "1"))]);
  core.script({ entries, committed: entries });
  turn();
  core.lead(1);
  core.commitIndex = logIndex(1);
  shard.receive({ kind: "heartbeatReply", ...ENVELOPE, readRound: 0 });
  time.nowMs += 300;
  expect(readStale("a")).toEqual({ value: utf8("1"), ageMs: 300 });
  shard.receive({ kind: "heartbeatReply", ...ENVELOPE, readRound: 0 }, time.nowMs - 5);
  expect(readStale("a")?.ageMs).toBe(5);
  // The followers' disks are faster: this replica has not applied yet what is committed.
  core.commitIndex = logIndex(2);
  time.nowMs += 40;
  shard.receive({ kind: "heartbeatReply", ...ENVELOPE, readRound: 0 });
  expect(readStale("a")?.ageMs).toBe(45);
});

test("a new leader does not say that it is up to date before it has committed an entry of its term", () => {
  const { core, shard, turn, readStale, time } = setUp();
  const entries = entriesFrom(1, 1, [dataOf(1, 0, put("a", "1"))]);
  core.script({ entries, committed: entries });
  turn();
  shard.receive(heartbeat(1));
  time.nowMs += 300;
  core.lead(2);
  core.commitIndex = logIndex(1);
  expect(readStale("a")?.ageMs).toBe(300);
});

test("a replica has joined once it has applied the entry that made it a member", () => {
  const { shard, core, turn } = setUp();
  expect(shard.membership.hasJoined).toBe(false);
  core.script({ committed: entriesFrom(1, 1, [dataOf(1, 0)]) });
  turn();
  expect(shard.membership.hasJoined).toBe(true);
  const data = encodeConfiguration(initialConfiguration([nodeId("n2")]));
  core.script({ committed: [{ ...entriesFrom(2, 1, [data])[0]!, kind: "config" }] });
  turn();
  expect(shard.membership.hasJoined).toBe(false);
});

test("a replica that refuses appends does not report itself as up to date", () => {
  const { shard, core, turn, readStale, time } = setUp();
  const entries = entriesFrom(1, 1, [dataOf(1, 0)]);
  core.script({ entries, committed: entries });
  turn();
  shard.receive(heartbeat(1));
  shard.refuse(appendRequest(2), time.nowMs);
  time.nowMs += 70;
  // A heartbeat's commit index never exceeds what the leader knows this node to have. Then it has no date.
  shard.receive(heartbeat(1), Number.NEGATIVE_INFINITY);
  expect(readStale("a")?.ageMs).toBe(70);
  expect(core.stepped.map(({ kind }) => kind)).toEqual(["heartbeat", "heartbeat"]);
});

test("log time never goes back, whatever the clocks of the leaders", () => {
  const { core, turn, machine } = setUp();
  const committed = entriesFrom(1, 1, [dataOf(9000, 0, OPEN_SESSION), dataOf(4000, 0, OPEN_SESSION)]);
  core.script({ committed });
  turn();
  const [[, sessions]] = machine.dump() as [[number, [id: number, lastUsedMs: number][]]];
  expect(sessions.map(([, lastUsedMs]) => lastUsedMs)).toEqual([9000, 9000]);
});

test("a leader's entries get increasing times, even if its clock goes back", () => {
  const { core, turn, write, time } = setUp();
  const timeOf = (data: Uint8Array) => Number(new DataView(data.buffer, data.byteOffset).getBigUint64(0));
  core.script({ committed: entriesFrom(1, 1, [dataOf(7000, 0)]) });
  turn();
  core.lead(2);
  for (const wallMs of [5000, 8000, 6000]) {
    time.wallMs = wallMs;
    write(1, put("a", "1"));
    turn();
  }
  expect(core.proposed.map(timeOf)).toEqual([7000, 8000, 8000]);
});

test("the sealed meta covers the applied entries, not the proposed ones", async () => {
  const { shard, core, turn, flush, write, disk, time } = setUp();
  const data = dataOf(3000, 0, OPEN_SESSION);
  core.script({ entries: entriesFrom(1, 1, [data]) });
  turn();
  await flush();
  core.script({ committed: entriesFrom(1, 1, [data]) });
  turn();
  const meta = shard.metaForSeal().slice();
  core.lead(2);
  time.wallMs = 99_000;
  write(1, put("a", "1"));
  turn();
  expect(shard.metaForSeal()).toEqual(meta);

  const again = setUp(disk.copy(), meta);
  expect(again.shard.appliedIndex).toBe(logIndex(1));
  expect(again.built.applied).toBe(1);
  expect(again.machine.dump()).toEqual([[3001, [[3000, 3000, 1, []]]], 0, [0, 1, []]]);
  expect(again.shard.metaForSeal()).toEqual(meta);
});

test("a replica whose data includes entries missing from the log is refused", async () => {
  const { shard, core, turn } = setUp();
  core.script({ committed: entriesFrom(1, 1, [dataOf(1, 0), dataOf(1, 0)]) });
  turn();
  const meta = shard.metaForSeal().slice();
  expect(() => setUp(new MemoryFileSystem(), meta)).toThrow(LogDamageError);
});

test("a turn handles one Output: committed entries are applied before more are read", () => {
  const { shard, core, turn, awake } = setUp();
  core.script({ committed: entriesFrom(1, 1, [dataOf(1, 0)]) });
  core.script({ committed: entriesFrom(2, 1, [dataOf(1, 0)]) });
  turn();
  expect(shard.appliedIndex).toBe(logIndex(1));
  const before = awake.count;
  shard.tick(TIMEOUT_MS);
  expect(awake.count).toBe(before + 1);
  turn();
  expect(shard.appliedIndex).toBe(logIndex(2));
});

test("the log is compacted up to the entries that are in tables, applied and on every member", async () => {
  const { shard, core, turn, flush, logStore } = setUp();
  const data = [dataOf(1, 0), dataOf(1, 0), dataOf(1, 2), dataOf(1, 0)];
  core.script({ entries: entriesFrom(1, 1, data) });
  turn();
  await flush();
  core.script({ committed: entriesFrom(1, 1, data) });
  shard.compactor.compact(logIndex(4), 2, false);
  expect(logStore.group(GROUP).firstIndex).toBe(logIndex(1));
  turn();
  // Watchers keep the first segment.
  shard.compactor.compact(logIndex(4), 1, true);
  expect(logStore.group(GROUP).firstIndex).toBe(logIndex(1));
  shard.compactor.compact(logIndex(1), 2, false);
  expect(logStore.group(GROUP).firstIndex).toBe(logIndex(2));
  shard.compactor.compact(logIndex(4), 2, false);
  expect(logStore.group(GROUP).firstIndex).toBe(logIndex(3));
});

test("raw commands have entries of their own", () => {
  const { shard, core, write } = setUp();
  expect(shard.proposeRaw(utf8("no leader"))).toBeUndefined();
  core.lead(1);
  write(1, put("a", "1"));
  expect(shard.proposeRaw(utf8("raw"))).toBe(logIndex(1));
  expect(fromUtf8(core.proposed[0]!.subarray(16))).toBe("raw");
});

describe("a node that died after the engine installed a snapshot, and before the log did", () => {
  const membership = {
    index: logIndex(7),
    configuration: initialConfiguration([nodeId("n1"), nodeId("n3")]),
  };
  const base = { index: logIndex(9), term: term(4) };
  const meta = () =>
    encodeMeta({
      applied: base.index,
      logTimeMs: 5,
      replicatedIndex: logIndex(0),
      dump: null,
      bank: 1,
      membership,
      base,
    }).slice();

  test("begins its log behind the snapshot, in the snapshot's term or a later one", async () => {
    const disk = new MemoryFileSystem();
    const before = LogStore.open({ fs: disk, background: inlineBackground(disk) }, "/log");
    before.append(GROUP, { term: term(3), votedFor: nodeId("n2"), commit: logIndex(2) }, [
      ...entriesFrom(
        1,
        3,
        Array.from({ length: 20 }, () => dataOf(1, 0)),
      ),
    ]);
    await before.flush();
    const { built } = setUp(disk, meta());
    expect([built.log.firstIndex, built.log.lastIndex]).toEqual([logIndex(10), logIndex(9)]);
    expect(built.log.term(logIndex(9))).toBe(term(4));
    // Its vote was for term 3, not for term 4.
    expect(built.hardState).toMatchObject({ term: term(4), votedFor: undefined });
    expect(built).toMatchObject({ applied: 9, members: membership });
  });

  test("keeps a log that holds the snapshot's last entry, and later votes", async () => {
    const disk = new MemoryFileSystem();
    const before = LogStore.open({ fs: disk, background: inlineBackground(disk) }, "/log");
    before.restart(GROUP, base.index, base.term);
    before.append(GROUP, { term: term(6), votedFor: nodeId("n2"), commit: logIndex(9) }, [
      ...entriesFrom(10, 6, [dataOf(1, 0)]),
    ]);
    await before.flush();
    const { built } = setUp(disk, meta());
    expect(built.log.lastIndex).toBe(logIndex(10));
    expect(built.hardState).toMatchObject({ term: term(6), votedFor: nodeId("n2") });
  });
});

test("until an installed snapshot is durable, the log stays and only heartbeats are answered", async () => {
  const { promise: flushed, resolve } = Promise.withResolvers<void>();
  const { shard, core, turn, flush, sent, logStore, readStale } = setUp(undefined, undefined, flushed);
  const log = logStore.group(GROUP);
  core.script({ entries: entriesFrom(1, 1, [dataOf(1, 0)]) });
  turn();
  const membership = {
    index: logIndex(7),
    configuration: initialConfiguration([nodeId("n1"), nodeId("n3")]),
  };
  const head = {
    index: logIndex(9),
    term: term(4),
    membership,
    logTimeMs: 77,
    replicatedIndex: logIndex(5),
    dump: [[8, [[1, 2, 1, []]]], 0, [0, 1, []]],
  };
  const from = { engine: new MemoryEngine(), keys: new EngineKeys() };
  const batch = from.engine.newBatch();
  batch.put(from.keys.of(SHARD, undefined, utf8("k")), utf8("v"));
  from.engine.writeUnlogged(batch);
  const sender = new SnapshotSender({
    largeBytes: LARGE_BYTES,
    ...FAST_LINKS,
    self: nodeId("n2"),
    to: nodeId("n1"),
    term: term(5),
    stream: 1,
    head,
    sizes: DEFAULT_SNAPSHOT_SIZES,
    budget: plentiful(),
    space: new GroupSpace({ shards: shardRange(SHARD), writeBack() {} }, from.engine, from.keys),
    send: (part) => shard.receive(part),
    nowMs: () => 0,
  });
  core.script({
    install: { index: head.index, term: head.term, membership },
    hardState: { term: term(5), votedFor: undefined, commit: head.index },
    messagesAfterSync: [VOTE],
  });
  sender.fill();
  turn();
  // The snapshot is this replica's state from now on, as the next seal shows. But no message reveals what a
  // crash could undo.
  expect(readStale("k")?.value).toEqual(utf8("v"));
  expect(decodeMeta(shard.metaForSeal())).toMatchObject({
    applied: 9,
    bank: 1,
    membership,
    base: { index: 9, term: 4 },
    logTimeMs: 77,
    replicatedIndex: 5,
    dump: head.dump,
  });
  await flush();
  shard.receive({ ...heartbeat(9), readRound: 3 });
  shard.receive({ ...heartbeat(9), term: term(0) });
  shard.receive({ ...heartbeat(9), term: term(2) });
  turn();
  expect([log.firstIndex, log.lastIndex]).toEqual([logIndex(1), logIndex(1)]);
  const [self, to] = [nodeId("n1"), nodeId("n2")];
  expect(sent.filter(({ kind }) => kind !== "snapshotAck")).toEqual([
    { kind: "heartbeatReply", from: self, to, term: term(1), readRound: 3 },
  ]);
  expect(core.stepped).toEqual([]);
  resolve();
  await flushed;
  await Promise.resolve();
  turn();
  expect([log.firstIndex, log.lastIndex]).toEqual([logIndex(10), logIndex(9)]);
  expect(log.hardState.term).toBe(term(5));
  expect(sent).not.toContain(VOTE);
  await flush();
  expect(sent).toContain(VOTE);
});

test("a log write that a full disk delayed does not end up behind the restarted log", async () => {
  const disk = new MemoryFileSystem();
  const log = { segmentBytes: 1, cacheBytes: 1024 };
  const { shard, core, turn, logStore } = setUp(disk, undefined, undefined, log);
  const entries = entriesFrom(
    1,
    1,
    Array.from({ length: 12 }, () => dataOf(1, 0)),
  );
  core.script({ entries });
  turn();
  shard.flushStarted();
  disk.capacityBytes = disk.usedBytes;
  await expect(logStore.flush()).rejects.toThrow();
  const membership = {
    index: logIndex(7),
    configuration: initialConfiguration([nodeId("n1"), nodeId("n3")]),
  };
  const head = {
    index: logIndex(9),
    term: term(4),
    membership,
    logTimeMs: 77,
    replicatedIndex: logIndex(5),
    dump: null,
  };
  core.script({ install: { index: head.index, term: head.term, membership } });
  const sender = new SnapshotSender({
    largeBytes: LARGE_BYTES,
    ...FAST_LINKS,
    self: nodeId("n2"),
    to: nodeId("n1"),
    term: term(5),
    stream: 1,
    head: { ...head, dump: [[8, []], 0, [0, 1, []]] },
    sizes: DEFAULT_SNAPSHOT_SIZES,
    budget: plentiful(),
    space: new GroupSpace(
      { shards: shardRange(SHARD), writeBack() {} },
      new MemoryEngine(),
      new EngineKeys(),
    ),
    send: (part) => shard.receive(part),
    nowMs: () => 0,
  });
  sender.fill();
  turn();
  await Promise.resolve();
  turn();
  // The disk has space again, and the delayed write goes to a new segment.
  disk.capacityBytes = Number.POSITIVE_INFINITY;
  const found = (): number[] => {
    const files = disk.copy();
    const group = LogStore.open({ fs: files, background: inlineBackground(files) }, "/log", log).group(GROUP);
    return [group.firstIndex, group.lastIndex];
  };
  await logStore.flush();
  expect(found()).toEqual([1, 12]);
  shard.flushEnded(0);
  turn();
  shard.flushStarted();
  await logStore.flush();
  shard.flushEnded(0);
  expect(found()).toEqual([10, 9]);
});

test("the log behind a snapshot stays while it is sent, however large the log is", async () => {
  const { shard, core, turn, flush, logStore } = setUp();
  const entries = entriesFrom(
    1,
    1,
    Array.from({ length: 8 }, () => dataOf(1, 0)),
  );
  core.lead(1);
  core.script({ entries });
  turn();
  await flush();
  core.script({ committed: entries.slice(0, 3) });
  turn();
  core.script({ snapshots: [{ to: nodeId("n2"), index: logIndex(0) }] });
  turn();
  core.script({ committed: entries.slice(3) });
  turn();
  shard.compactor.compact(logIndex(8), 2, true);
  expect(logStore.group(GROUP).firstIndex).toBe(logIndex(4));
  // This replica does not lead any more, so no member waits for the snapshot.
  core.role = "follower";
  shard.tick(TIMEOUT_MS);
  shard.compactor.compact(logIndex(8), 2, true);
  expect(logStore.group(GROUP).firstIndex).toBe(logIndex(9));
});
