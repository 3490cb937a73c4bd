import type { NodeId } from "../../protocol/ids.ts";
import type { Configuration } from "../../protocol/peer/peer-messages.ts";
import { type VoteResult, voteResult } from "./quorum.ts";

/** The votes of one election, or of the pre-vote before it (Raft §5.2, thesis §9.6). */
export class Ballot {
  readonly #configuration: Configuration;
  readonly #granted = new Set<NodeId>();
  readonly #refused = new Set<NodeId>();

  /** An election among the voters of `configuration`, in which `candidate` has voted for itself. */
  constructor(configuration: Configuration, candidate: NodeId) {
    this.#configuration = configuration;
    this.#granted.add(candidate);
  }

  /** Records the first reply of `voter`; later ones don't count. */
  record(voter: NodeId, granted: boolean): void {
    if (this.#granted.has(voter) || this.#refused.has(voter)) return;
    (granted ? this.#granted : this.#refused).add(voter);
  }

  /** `lost`: the remaining voters can't make a majority any more. */
  get result(): VoteResult {
    return voteResult(this.#configuration, this.#granted, this.#refused);
  }
}
