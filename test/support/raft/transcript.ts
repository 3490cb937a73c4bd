import { type LogIndex, logIndex, term } from "../../../protocol/ids.ts";
import { decodeConfiguration } from "../../../protocol/peer/configuration-codec.ts";
import type { Configuration, Entry, RaftMessage } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../../src/lib/assert.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { type Members, membersTowards } from "../../../src/raft/configuration.ts";
import type { Output, RaftCore } from "../../../src/raft/types.ts";
import { Cluster, type ClusterConfig, type Node } from "./cluster.ts";
import { messageText } from "./message-text.ts";

/**
 * Replays a scenario and records how the cores responded.
 *
 * A scenario is a text. Lines with `>` are steps, lines with `#` are comments, and the lines after a step are
 * its effects. `replay` keeps steps and comments and rewrites the effects, so a correct transcript comes back
 * unchanged. Nothing moves by itself: a message waits until it is delivered or dropped, a log write until it
 * is synced.
 *
 *     > cluster N [key=value ...]        N nodes n1...nN. Keys are those of RaftConfig; the randomness is always 0.
 *                                        voters=M: the group starts with the first M, and the others have no members
 *     > log NODE TERM ...                before other steps: the node's log, one entry for each of these terms
 *     > state NODE TERM [VOTE]           likewise, its term and vote
 *     > lead NODE                        makes NODE the leader, without recording how
 *     > tick NODE [COUNT]                > campaign NODE
 *     > propose NODE TEXT ...            one entry each, in one Output
 *     > read NODE [quorum]               `quorum`: don't use a lease
 *     > transfer NODE TO                 > unreachable NODE TO
 *     > deliver [FROM|* [TO|*]]          delivers the messages in flight, but not their replies
 *     > drop [FROM|* [TO|*]]             loses them
 *     > sync NODE [COUNT]                makes its oldest log writes durable, or all of them
 *     > members NODE VOTER ... [+ LEARNER ...]      requests this membership change from NODE
 *     > reconcile NODE VOTER ... [+ LEARNER ...]    takes the next step towards these members, as an owner does
 *     > quiesce NODE
 *     > ask NODE                         has NODE ask what is committed
 *     > compact NODE INDEX               compacts its log up to INDEX
 *     > stream TO                        the snapshot for TO arrives;  > lose TO  it is lost
 *     > clock TIME                       the time of later reads;  > pause NODE  its owner detected a pause
 *     > settle                           delivers and syncs until nothing is left to do
 *     > cut FROM TO                      > heal
 *     > crash NODE                       > restart NODE
 *     > logs                             every node's log as the terms of its entries, and its commit index
 */
export function replay(scenario: string): string {
  return new Transcript().replay(scenario);
}

class Transcript {
  #cluster: Cluster | undefined;
  #lines: string[] = [];
  /** The data of the initial entries: the same bytes for an (index, term) on every node. */
  readonly #data = new Map<string, Uint8Array>();
  readonly #lastState = new Map<string, string>();

  replay(scenario: string): string {
    for (const line of scenario.split("\n")) {
      const isStep = line.startsWith(">");
      if (!isStep && !line.startsWith("#")) continue;
      const last = this.#lines.at(-1);
      const isAnswer = last !== undefined && !last.startsWith("#") && !last.startsWith(">");
      if (isAnswer || (!isStep && last?.startsWith(">"))) this.#lines.push("");
      this.#lines.push(line);
      if (isStep) this.#step(line.slice(1).trim().split(/\s+/));
    }
    return `${this.#lines.join("\n")}\n`;
  }

  #step([command, ...words]: string[]): void {
    if (command === "cluster") {
      this.#build(words);
      return;
    }
    const cluster = this.#cluster;
    assert(cluster !== undefined, "transcript: the first step is not `cluster`");
    const [first = "", second = ""] = words;
    switch (command) {
      case "deliver":
        for (const message of this.#take(first, second)) {
          cluster.deliver(message);
          this.#settle(cluster.node(message.to));
        }
        return;
      case "drop":
        this.#take(first, second);
        return;
      case "settle":
        this.#settleAll(cluster);
        return;
      case "lead":
        this.#lead(cluster, cluster.node(first));
        return;
      case "cut":
        cluster.cut(first, second);
        return;
      case "heal":
        cluster.heal();
        return;
      case "stream":
      case "lose":
        this.#endStream(cluster, cluster.node(first), command === "stream");
        return;
      case "clock":
        cluster.now = Number(first);
        return;
      case "logs":
        for (const node of cluster.nodes) this.#log(node);
        return;
    }
    const node = cluster.node(first);
    this.#act(command ?? "", node, words.slice(1), cluster);
    this.#settle(node);
  }

  #act(command: string, node: Node, words: readonly string[], cluster: Cluster): void {
    const core = node.core;
    const [word = ""] = words;
    switch (command) {
      case "log":
        this.#setLog(node, words.map(Number));
        this.#reboot(cluster, node);
        return;
      case "state":
        this.#setState(cluster, node, words);
        this.#reboot(cluster, node);
        return;
      case "tick":
        for (let i = 0; i < Number(word || 1); i++) core?.tick();
        return;
      case "campaign":
        core?.campaign();
        return;
      case "propose":
        for (const text of words) {
          if (core?.propose(utf8(text)) === undefined) this.#say(node, `refuses "${text}"`);
        }
        return;
      case "read":
        if (core?.role === "leader") cluster.read(node, word !== "quorum");
        else this.#say(node, "refuses the read");
        return;
      case "members":
        this.#changeMembers(node, namedMembers(cluster, words));
        return;
      case "reconcile":
        this.#reconcile(node, namedMembers(cluster, words));
        return;
      case "compact":
        cluster.compactTo(node, logIndex(Number(word)));
        return;
      case "quiesce":
        if (core?.quiesce() === false) this.#say(node, "can't quiesce");
        return;
      case "ask":
        core?.askForCommit();
        return;
      case "pause":
        core?.endLease();
        return;
      case "transfer":
        core?.transferLeadership(cluster.node(word).id);
        return;
      case "unreachable":
        core?.unreachable(cluster.node(word).id);
        return;
      case "sync":
        for (let left = Number(word || node.disk.pending); left > 0; left--) {
          cluster.sync(node);
          this.#settle(node);
        }
        return;
      case "crash":
        cluster.crash(node);
        this.#lastState.delete(node.id);
        return;
      case "restart":
        cluster.start(node);
        return;
      default:
        assert(false, `transcript: no step "${command}"`);
    }
  }

  #changeMembers(node: Node, members: Members): void {
    const result = node.core?.changeMembers(members);
    if (typeof result === "string") this.#say(node, `refuses: ${result}`);
  }

  #reconcile(node: Node, desired: Members): void {
    const core = node.core;
    if (core === undefined) return;
    const next = membersTowards(core.membership.configuration, desired, (other) => core.mayVote(other));
    if (next === undefined) this.#say(node, "has no membership change to make");
    else this.#changeMembers(node, next);
  }

  #endStream(cluster: Cluster, to: Node, arrives: boolean): void {
    const stream = cluster.streams.find((candidate) => candidate.to === to.id);
    assert(stream !== undefined, `transcript: no snapshot is on its way to ${to.id}`);
    cluster.streams.splice(cluster.streams.indexOf(stream), 1);
    cluster.endStream(stream, arrives);
    this.#settle(to);
    this.#settle(cluster.node(stream.snapshot.from));
  }

  #build(words: readonly string[]): void {
    const options = Object.fromEntries(words.slice(1).map((word) => word.split("=")));
    const option = (name: string, usual: number): number => Number(options[name] ?? usual);
    const size = Number(words[0]);
    const config: ClusterConfig = {
      electionTicks: option("electionTicks", 10),
      heartbeatTicks: option("heartbeatTicks", 3),
      appendBytesMax: option("appendBytesMax", 1000),
      inflightAppendsMax: option("inflightAppendsMax", 8),
      inflightBytesMax: option("inflightBytesMax", 10_000),
      lease: option("lease", 0),
      random: { below: () => 0 },
    };
    this.#cluster = new Cluster(size, config, option("voters", size));
    this.#cluster.onOutput = (node, output) => this.#output(node, output);
  }

  #setLog(node: Node, terms: readonly number[]): void {
    const entries = terms.map((number, at): Entry => {
      const name = `${at + 1}/${number}`;
      const data = this.#data.get(name) ?? utf8(name);
      this.#data.set(name, data);
      return { index: logIndex(at + 1), term: term(number), kind: "commands", data };
    });
    node.disk.durableLog.append(entries);
    const last = term(terms.at(-1) ?? 0);
    node.disk.durableState = { term: last, votedFor: undefined, commit: logIndex(0) };
  }

  #setState(cluster: Cluster, node: Node, [number, vote]: readonly string[]): void {
    const votedFor = vote === undefined ? undefined : cluster.node(vote).id;
    node.disk.durableState = { ...node.disk.durableState, term: term(Number(number)), votedFor };
  }

  #reboot(cluster: Cluster, node: Node): void {
    cluster.crash(node);
    cluster.start(node);
    this.#lastState.set(node.id, stateOf(node.core!));
  }

  /** Takes messages off the network by sender and receiver. */
  #take(from: string, to: string): RaftMessage[] {
    const cluster = this.#cluster!;
    const chosen = (message: RaftMessage): boolean =>
      (from === "" || from === "*" || message.from === from) &&
      (to === "" || to === "*" || message.to === to);
    const taken = cluster.network.filter(chosen);
    cluster.network = cluster.network.filter((message) => !chosen(message));
    return taken;
  }

  #lead(cluster: Cluster, node: Node): void {
    const lines = this.#lines;
    this.#lines = [];
    node.core?.campaign();
    this.#settle(node);
    this.#settleAll(cluster);
    this.#lines = lines;
    assert(node.core?.role === "leader", `transcript: ${node.id} can't lead`);
  }

  #settleAll(cluster: Cluster): void {
    while (cluster.network.length > 0 || cluster.nodes.some(({ disk }) => disk.pending > 0)) {
      for (const node of cluster.nodes) {
        while (node.disk.pending > 0) {
          cluster.sync(node);
          this.#settle(node);
        }
      }
      this.#step(["deliver"]);
    }
  }

  #settle(node: Node): void {
    this.#cluster!.settle(node);
    if (node.core === undefined) return;
    const now = stateOf(node.core);
    if (now === (this.#lastState.get(node.id) ?? "follower in term 0")) return;
    this.#lastState.set(node.id, now);
    this.#say(node, `is ${now}`);
  }

  #output(node: Node, output: Output): void {
    const { hardState } = output;
    if (output.install !== undefined) {
      const { index, term: of, membership } = output.install;
      this.#say(node, `installs a snapshot up to ${index}/${of}, ${membersIn(membership.configuration)}`);
    }
    if (hardState !== undefined) {
      this.#say(node, `writes term ${hardState.term}, vote ${hardState.votedFor ?? "none"}`);
    }
    if (output.entries.length > 0) this.#say(node, `writes ${listed(output.entries)}`);
    for (const message of output.messages)
      this.#say(node, `-> ${message.to}  ${messageText(message, listed)}`);
    for (const message of output.messagesAfterSync) {
      this.#say(node, `-> ${message.to}  ${messageText(message, listed)}  (after sync)`);
    }
    if (output.committed.length > 0) this.#say(node, `applies ${listed(output.committed)}`);
    for (const { round, index } of output.reads) this.#say(node, `grants read round ${round} at ${index}`);
    for (const { to, index } of output.snapshots) {
      this.#say(node, `requests a snapshot for ${to}, up to ${index} or later`);
    }
    if (output.lostReadsUpTo > node.lostReadsUpTo) {
      this.#say(node, `fails read rounds up to ${output.lostReadsUpTo}`);
    }
  }

  #log(node: Node): void {
    const { log } = node.disk;
    const terms: string[] = [];
    for (let index: LogIndex = log.firstIndex; index <= log.lastIndex; index = logIndex(index + 1)) {
      terms.push(`${log.term(index)}`);
    }
    const before = log.firstIndex > 1 ? `(${log.firstIndex - 1} compacted) ` : "";
    this.#say(node, `${before}${terms.join(" ")}  commit ${node.core?.commitIndex ?? "(down)"}`);
  }

  #say(node: Node, what: string): void {
    this.#lines.push(`${node.id}  ${what}`);
  }
}

function stateOf({ role, term: current, leader, quiescent }: RaftCore): string {
  const follows = role === "leader" || leader === undefined ? "" : `, leader ${leader}`;
  return `${role} in term ${current}${follows}${quiescent ? ", quiescent" : ""}`;
}

/** `index/term "data"` of each entry. */
function listed(entries: readonly Entry[]): string {
  return entries.map((entry) => `${entry.index}/${entry.term} ${content(entry)}`).join(", ");
}

function content({ kind, data }: Entry): string {
  if (kind === "noop") return "noop";
  return kind === "config" ? membersIn(decodeConfiguration(data)) : `"${fromUtf8(data)}"`;
}

function membersIn({ voters, outgoing, learners }: Configuration): string {
  const old = outgoing.length === 0 ? "" : `, outgoing ${outgoing.join(" ")}`;
  const rest = learners.length === 0 ? "" : `, learners ${learners.join(" ")}`;
  return `voters ${voters.join(" ")}${old}${rest}`;
}

/** The names of voters and, after a plus, of learners. */
function namedMembers(cluster: Cluster, words: readonly string[]): Members {
  const plus = words.indexOf("+");
  const end = plus < 0 ? words.length : plus;
  const nodes = (names: readonly string[]) => names.map((name) => cluster.node(name).id);
  return { voters: nodes(words.slice(0, end)), learners: nodes(words.slice(end + 1)) };
}
