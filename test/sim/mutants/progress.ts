/** Bugs that keep a group with a healthy majority from serving. Runs without any flags must find them. */
import { type Mutant, mutant } from "./mutant.ts";

const SUCCESSOR = "src/replica/successor.ts";

export const PROGRESS_MUTANTS: readonly Mutant[] = [
  mutant(
    "reluctant-voter-is-no-successor",
    SUCCESSOR,
    "rankOf(candidate.reason) <= rankOf(rule.accepts) &&",
    '(candidate.reason === undefined || motive === "damaged" || motive === "lacksData") &&',
  ),
  {
    name: "leadership-goes-to-a-voter-that-is-cut-off",
    file: SUCCESSOR,
    edits: [
      {
        find: "isMajority([node, ...reaches.filter((other) => !ignored.includes(other))], voterSets);",
        replace: "true;",
      },
      { find: "(!rule.backsOff || candidate.failures === 0)", replace: "true" },
    ],
  },
  mutant(
    "full-disk-prolongs-a-pause",
    "src/replica/log/log-flusher.ts",
    "if (this.#diskFull === undefined) this.#deps.pauses.expect(",
    "this.#deps.pauses.expect(",
  ),
  mutant(
    "pause-excuses-a-former-leader",
    "src/replica/replica-host.ts",
    'network.lagMs(node, role === "follower") > ticksMax * timings.tickMs',
    "true",
  ),
];
