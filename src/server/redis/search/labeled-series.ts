/** Finds the time series of all groups that pass filters, and reads them. */
import { decodeResult, sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import { coordinated } from "../../../../protocol/client/coordinated.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { LabelFilter } from "../../../data/time-series/labels.ts";
import { bytesOfName, fromUtf8, nameOfBytes } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type FoundSeries, foundSeriesOf } from "../../../redis/commands/series-step.ts";
import { CommandError, errorText, isErrorReply } from "../../../redis/errors.ts";
import { bytesOfHit } from "../../../search/hits.ts";
import { labelIndexOf, queryOf } from "../../../search/label-index.ts";
import { keysByGroup } from "../connection/group-queries.ts";
import { HEADER_BYTES, localCall } from "../connection/local-call.ts";
import { itemsOfReply } from "../connection/reply-items.ts";
import type { CommandContext } from "../context.ts";
import { searchGroups, streamAll } from "./fan-out.ts";
import { type GroupSearch, pause, responseTo } from "./group-search.ts";
import type { ReplyMemory } from "./reply-memory.ts";

const GROUPS_AHEAD = 8;
const REQUEST = { stepsMax: 256, bytesMax: 256 * 1024 } as const;
/** A sample takes about this many times its encoded size in memory. */
const EXPANSION = 3;

/** Passes the `nameOfBytes` of the keys to `use`, in ascending order. */
export function findSeries(
  context: CommandContext,
  filters: readonly LabelFilter[],
  use: (keys: readonly string[], memory: ReplyMemory) => Promise<void>,
): Promise<void> {
  const index = labelIndexOf(context.database?.id);
  return searchGroups(
    context,
    async () => index,
    async ({ open, memory }) => {
      const keys: string[] = [];
      const collect = async ({ rows }: GroupSearch): Promise<void> => {
        for (const row of rows) {
          keys.push(row.key);
          memory.add(bytesOfHit(row));
        }
      };
      await streamAll(open("aggregate", [queryOf(filters), "DIALECT", "2"]), collect, GROUPS_AHEAD);
      await use(keys.sort(), memory);
    },
  );
}

/** Leaves out the series that are gone. Each is read at a moment of its own. */
export async function readSeries(
  context: CommandContext,
  keys: readonly string[],
  stepOf: (key: Uint8Array) => Arguments,
  memory: ReplyMemory,
): Promise<ReadonlyMap<string, FoundSeries>> {
  const found = new Map<string, FoundSeries>();
  const readGroup = async ({ keys: own }: { readonly keys: readonly Uint8Array[] }): Promise<void> => {
    for (let done = 0; done < own.length; ) {
      await memory.request(REQUEST.bytesMax);
      const replies = await ask(context, own.slice(done, done + REQUEST.stepsMax).map(stepOf));
      memory.received(REQUEST.bytesMax);
      for (const reply of replies) {
        if (isErrorReply(reply)) throw new CommandError(fromUtf8(reply.subarray(1, -2)));
        memory.add(EXPANSION * reply.length);
        const [key, series] = [own[done++]!, foundSeriesOf(itemsOfReply(reply)!)];
        if (series !== undefined) found.set(nameOfBytes(key), series);
      }
    }
  };
  const groups = context.server.cluster.groupsOf(context.database);
  await Promise.all(keysByGroup(groups, keys.map(bytesOfName)).map(readGroup));
  return found;
}

/** Returns the replies of the first steps. */
async function ask(context: CommandContext, all: readonly Arguments[]): Promise<readonly Uint8Array[]> {
  /** Without a cursor, the query goes to the coordinator, where no read pauses. */
  const send = (steps: readonly Arguments[], cursor?: number): Promise<ClientResponse> => {
    const bytes = steps.reduce((sum, step) => sum + sizeOfStep(step), HEADER_BYTES);
    const query = localCall(
      steps[0]![1]!,
      { database: undefined, scripts: [], steps, cursor, bytes },
      2,
      "linearizable",
    );
    return responseTo(context, cursor === undefined ? coordinated(query) : query);
  };
  let bytes = 0;
  const steps = all.filter((step, at) => {
    bytes += sizeOfStep(step);
    return at === 0 || bytes <= REQUEST.bytesMax;
  });
  for (let cursor = 0; ; ) {
    let response = await send(cursor === 0 ? steps : steps.slice(0, 1), cursor);
    // The group has split, or LATEST needs the source of a rule from another group.
    if (response.kind === "error" && response.error === "CROSS_SHARD")
      response = await send(steps.slice(0, 1));
    if (response.kind !== "value") throw new CommandError(errorText(response));
    const { replies, part, restMs = 0 } = decodeResult(response.value!);
    if (replies.length === 0) await pause(context.server, restMs);
    // A step writes its whole reply after its last pause, so the earlier parts are empty.
    cursor = part?.cursor ?? 0;
    if (cursor === 0) return replies;
  }
}
