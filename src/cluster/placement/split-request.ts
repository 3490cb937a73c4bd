import { errorResponse } from "../../../protocol/errors.ts";
import type { ClientResponse, ErrorResponse, SplitGroup } from "../../../protocol/messages.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import type { Membership } from "../membership/membership.ts";
import type { Proposal } from "../system/system-requests.ts";

const DONE: ClientResponse = { kind: "boolean", value: true };

/** Decides on an operator's request to split a group. The response waits until the metadata has both groups. */
export function decideSplit(
  membership: Pick<Membership, "metadata">,
  { at, isForced }: SplitGroup,
): ClientResponse | Proposal {
  const set = membership.metadata.shards[at];
  if (set === undefined) return errorResponse("BAD_REQUEST", `there is no shard ${at}`);
  const answer = (): ClientResponse | undefined => {
    const { shards, isPinned } = membership.metadata.shards[at]!;
    if (shards.first === at) return DONE;
    if (isForced || !isPinned) return undefined;
    return errorResponse(
      "BAD_REQUEST",
      `the group of ${formatRange(shards)} is pinned: clients use several of its shards atomically, which fails after a split`,
    );
  };
  const fault = (): ErrorResponse | undefined =>
    membership.metadata.shards[at]!.split?.at === at
      ? undefined
      : errorResponse("UNAVAILABLE", "the request was withdrawn, or another split came first; try again");
  const command = { kind: "requestSplit", shards: set.shards, split: { at, isForced } } as const;
  return answer() ?? { kind: "proposal", command, answer, fault };
}
