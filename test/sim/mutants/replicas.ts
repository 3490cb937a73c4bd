/** Bugs of creating replicas on a node and removing them. */
import { type Mutant, mutant } from "./mutant.ts";

export const REPLICA_MUTANTS: readonly Mutant[] = [
  mutant(
    "replica-returns-without-a-floor",
    "src/cluster/replicas/replica-factory.ts",
    "            floor,\n",
    "",
  ),
  mutant(
    "term-is-deleted-with-the-replica",
    "src/replica/log/group-log.ts",
    "this.hardState = { ...this.hardState, commit: INDEX_ZERO };",
    "this.hardState = EMPTY_HARD_STATE;",
  ),
  mutant(
    "replica-is-destroyed-while-needed",
    "src/cluster/replicas/replicas.ts",
    "replica.canBeRemoved(set.current)",
    "!replica.isLeader",
  ),
  mutant(
    "replica-is-deleted-before-the-note-is-durable",
    "src/replica/replica-removals.ts",
    "    this.#noted.push(group);\n",
    "    this.#clear([group]);\n",
  ),
  mutant(
    "restart-forgets-an-unfinished-removal",
    "src/replica/replica-host.ts",
    "if (this.#deps.logStore.group(group).mustClear) this.#removals.resume(group);",
    "",
  ),
  mutant(
    "uncommitted-configuration-is-reported",
    "src/replica/group-membership.ts",
    " || index > this.#state.index",
    "",
  ),
  mutant(
    "requested-learner-gets-a-vote",
    "src/cluster/membership/membership.ts",
    "        voters: set.desiredVoters.filter(isThere).sort(),\n        learners: learnersOf(set).filter(isThere).sort(),\n",
    "        voters: [...set.desiredVoters, ...learnersOf(set)].filter(isThere).sort(),\n        learners: [],\n",
  ),
  mutant(
    "requested-learner-is-removed",
    "src/cluster/membership/membership.ts",
    "        learners: learnersOf(set).filter(isThere).sort(),\n",
    "        learners: [],\n",
  ),
  // Sealing a removed replica does no harm to the data. A new replica of the group starts only when the old
  // one's data are deleted, and before that every older seal is flushed. The new replica then reports its own
  // progress. The bug only delays the expiry of keys.
  mutant(
    "removed-replica-is-sealed",
    "src/replica/seal-tracker.ts",
    "    this.#replicas.delete(replica);\n",
    "",
  ),
];
