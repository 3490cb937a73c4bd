/** Bugs in the reads that a leader answers without a round of heartbeats. */
import { type Mutant, mutant } from "./mutant.ts";

const MARK = "protocol/client/read-mark.ts";
const CONFIRMATION = "src/replica/read/confirmation.ts";
const MODE = "src/routing/raft-mode.ts";

export const READ_MUTANTS: readonly Mutant[] = [
  mutant("deposed-leader-accepts-a-mark", MARK, " && senderTerm === term", ""),
  mutant("relay-passes-a-mark-on", MARK, "request.ownTerm!", "request.senderTerm ?? request.ownTerm!"),
  mutant("learner-confirms-a-read", CONFIRMATION, "return confirming >=", "return 2 >="),
  mutant("two-of-five-voters-confirm-a-read", CONFIRMATION, "majority(configuration.voters.length)", "2"),
  mutant(
    "mark-counts-during-a-change-of-members",
    CONFIRMATION,
    "index > commitIndex || isJoint(configuration)",
    "false",
  ),
  mutant("mark-has-the-term-of-the-parent", MODE, "own.term", "host.replicaOf(shardId(0))!.term"),
  mutant("child-accepts-a-mark-of-its-parent", MARK, "senderGroup === group && ", ""),
  mutant("new-leader-accepts-a-mark", CONFIRMATION, " || termOf(commitIndex) !== term", ""),
  mutant("mark-is-sent-before-its-level", MODE, 'features.isActive("readMarks")', "true"),
  mutant(
    "later-read-joins-a-series",
    "src/server/redis/connection/batch-series.ts",
    "if (end >= 0) batch.length = end;",
    "",
  ),
  mutant("series-is-confirmed-for-all-groups", CONFIRMATION, "series.group === group && ", ""),
];
