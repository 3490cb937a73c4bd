import type { NodeId } from "../../../protocol/ids.ts";
import { afterChange, afterToken } from "../../security/user-facts.ts";
import type { CommandBatchReader } from "../../shard/state/command-batch.ts";
import { afterCommand } from "../../shard/state/keyspaces.ts";
import type { ResponseReceiver, StateMachine } from "../../shard/state/state-machine.ts";
import {
  decodeSystemCommand,
  dumpFacts,
  restoreFacts,
  type StoredFacts,
  storedFactsSchema,
} from "./system-encoding.ts";
import {
  faultOf,
  NO_FACTS,
  type ReplicaChange,
  type ReplicaSet,
  type Report,
  type SystemCommand,
  type SystemFacts,
} from "./system-facts.ts";

/** The state machine of the system group. Its state is the facts (`system-facts.ts`). */
export class SystemMachine implements StateMachine {
  /** The facts do not expire. */
  readonly latestDeadlineMs = 0;
  #facts: SystemFacts = NO_FACTS;
  readonly #changed: (facts: SystemFacts) => void;

  /** Calls `changed` after each change of the facts, also after `restore`. */
  constructor(changed: (facts: SystemFacts) => void) {
    this.#changed = changed;
  }

  get facts(): SystemFacts {
    return this.#facts;
  }

  apply(commands: CommandBatchReader, _receiver: ResponseReceiver | undefined): void {
    const bytes = commands.rest();
    if (bytes.length === 0) return;
    const next = applied(this.#facts, decodeSystemCommand(bytes, commands.program));
    if (next !== this.#facts) this.#set({ ...next, version: this.#facts.version + 1 });
  }

  dump(): unknown {
    return dumpFacts(this.#facts);
  }

  checkDump(dump: unknown): void {
    storedFactsSchema(dump, "facts");
  }

  restore(dump: unknown): void {
    this.#set(restoreFacts(dump as StoredFacts));
  }

  #set(facts: SystemFacts): void {
    this.#facts = facts;
    this.#changed(facts);
  }
}

/** The facts after `command`: the same object if it changes nothing. The caller increments their version. */
export function applied(facts: SystemFacts, command: SystemCommand): SystemFacts {
  if (faultOf(facts, command) !== undefined) return facts;
  const { nodes, incarnations } = facts;
  switch (command.kind) {
    case "bootstrap": {
      const { clusterId, settings, systemVoters } = command;
      const shards = command.sets.map((set) => firstSet(set, facts.version + 1));
      return {
        ...facts,
        clusterId,
        settings,
        systemVoters,
        shards,
        nodes: command.nodes,
        incarnations: command.incarnations,
      };
    }
    case "admit": {
      const { node, incarnation, address, labels, token } = command;
      const known = nodes[node];
      const isBound = incarnations[node] !== undefined;
      if (known !== undefined && isBound && known.address === address && sameLabels(known.labels, labels)) {
        return facts;
      }
      const fact = { ...(known ?? { state: "member" as const, successor: "" as const }), address, labels };
      return {
        ...facts,
        nodes: { ...nodes, [node]: fact },
        incarnations: { ...incarnations, [node]: incarnation },
        tokens: token === undefined ? facts.tokens : facts.tokens.filter(({ hash }) => hash !== token),
      };
    }
    case "changeState": {
      const { node, state, successor } = command;
      const after = { ...facts, nodes: { ...nodes, [node]: { ...nodes[node]!, state, successor } } };
      return state === "member" ? after : withoutLearner(after, node, successor);
    }
    case "changeReplicas":
      return withShards(facts, command.changes, (set, change, version) =>
        changedReplicas(set, membersOnly(facts, change), version),
      );
    case "systemVoters":
      return sameList(facts.systemVoters, command.voters)
        ? facts
        : { ...facts, systemVoters: command.voters };
    case "reportMembers":
      return withShards(facts, command.reports, reportedMembers);
    case "raiseLevel":
      return { ...facts, featureLevel: command.to, programs: { ...facts.programs, ...command.programs } };
    case "notePrograms":
      return { ...facts, programs: { ...facts.programs, ...command.programs } };
    case "changeUser": {
      const users = afterChange(facts.users, command.user, command.rules);
      return users === facts.users ? facts : { ...facts, users };
    }
    case "changeRequirement": {
      const { name, from, to } = command;
      if (facts.requirements[name] !== from) return facts;
      return { ...facts, requirements: { ...facts.requirements, [name]: to } };
    }
    case "addToken":
      return { ...facts, tokens: afterToken(facts.tokens, command) };
    case "createKeyspace":
    case "changeKeyspace":
    case "dropKeyspace": {
      const keyspaces = afterCommand(facts.keyspaces, command);
      return keyspaces === facts.keyspaces ? facts : { ...facts, keyspaces };
    }
  }
}

function firstSet(nodes: readonly NodeId[], version: number): ReplicaSet {
  const voters = [...nodes].sort();
  const current = { term: 0, index: 0, voters, outgoing: [], learners: [] };
  return { initialVoters: voters, desiredVoters: nodes, desiredLearners: [], promoted: [], version, current };
}

function withShards<Change extends { readonly shard: number }>(
  facts: SystemFacts,
  changes: readonly Change[],
  change: (set: ReplicaSet, change: Change, version: number) => ReplicaSet,
): SystemFacts {
  const shards = [...facts.shards];
  let hasChanged = false;
  for (const each of changes) {
    const set = shards[each.shard]!;
    const next = change(set, each, facts.version + 1);
    if (next === set) continue;
    shards[each.shard] = next;
    hasChanged = true;
  }
  return hasChanged ? { ...facts, shards } : facts;
}

function changedReplicas(
  set: ReplicaSet,
  { version, desiredVoters, desiredLearners = set.desiredLearners, promoted = [] }: ReplicaChange,
  nextVersion: number,
): ReplicaSet {
  if (version !== set.version) return set;
  const all = [...new Set([...set.promoted, ...promoted])];
  const next = withoutPromoted({
    ...set,
    desiredVoters,
    desiredLearners,
    promoted: all,
    version: nextVersion,
  });
  const isSame =
    sameList(next.desiredVoters, set.desiredVoters) &&
    sameList(next.desiredLearners, set.desiredLearners) &&
    sameList(next.promoted, set.promoted);
  return isSame ? set : next;
}

/** Since the change was proposed, a desired learner may have been drained or removed. */
function membersOnly({ nodes }: SystemFacts, change: ReplicaChange): ReplicaChange {
  const { desiredLearners } = change;
  if (desiredLearners === undefined) return change;
  return { ...change, desiredLearners: desiredLearners.filter((node) => nodes[node]?.state === "member") };
}

/**
 * Once a promoted learner is a voter, it leaves `desiredLearners`. A node that votes without a promotion stays there: it only replaces a
 * missing voter. So does a node whose promotion was withdrawn.
 */
function withoutPromoted(set: ReplicaSet): ReplicaSet {
  const { desiredVoters, desiredLearners, current } = set;
  const promoted = set.promoted.filter(
    (node) => desiredVoters.includes(node) && desiredLearners.includes(node),
  );
  const isOver = (node: NodeId) => promoted.includes(node) && current.voters.includes(node);
  if (promoted.length === set.promoted.length && !promoted.some(isOver)) return set;
  return {
    ...set,
    desiredLearners: desiredLearners.filter((node) => !isOver(node)),
    promoted: promoted.filter((node) => !isOver(node)),
  };
}

/** A node that leaves is no desired learner any more. Its successor takes over, unless it holds the shard already. */
function withoutLearner(facts: SystemFacts, node: NodeId, successor: NodeId | ""): SystemFacts {
  const version = facts.version + 1;
  const shards = facts.shards.map((set) => {
    if (!set.desiredLearners.includes(node)) return set;
    const { desiredVoters, desiredLearners } = set;
    const isNew =
      successor !== "" && !desiredLearners.includes(successor) && !desiredVoters.includes(successor);
    const next = desiredLearners.flatMap((id) => (id !== node ? [id] : isNew ? [successor] : []));
    return withoutPromoted({ ...set, desiredLearners: next, version });
  });
  return shards.every((set, at) => set === facts.shards[at]) ? facts : { ...facts, shards };
}

/** A report counts if its entry is newer, or if a later leader reports the same entry. */
function reportedMembers(set: ReplicaSet, report: Report, nextVersion: number): ReplicaSet {
  const { current } = set;
  if (report.index < current.index || (report.index === current.index && report.term <= current.term))
    return set;
  const { term, index, voters, outgoing, learners } = report;
  const next = withoutPromoted({ ...set, current: { term, index, voters, outgoing, learners } });
  // A change that is based on the former learners must not count.
  return next.desiredLearners.length === set.desiredLearners.length
    ? next
    : { ...next, version: nextVersion };
}

function sameList(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((item, at) => item === b[at]);
}

function sameLabels(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}
