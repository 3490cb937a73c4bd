/** Shows what each replica has of a key: `cli explain`. */
import type { NodeId } from "../../protocol/ids.ts";
import type { ClientResponse, KeyExplanation } from "../../protocol/messages.ts";
import type { Engine } from "../storage/engine.ts";
import { latestOf } from "./core/record.ts";
import { decodeRecord, mergeEncoded } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import { msOf } from "./core/version.ts";
import { recordKey } from "./keys.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { ignoreNoAnswer, type Questions } from "./questions.ts";
import { liveValueOf } from "./read-results.ts";
import type { Place } from "./replica-messages.ts";

/** No record has this hash, so each replica sends its own. */
const OTHER_HASH = 1;

type Version = NonNullable<KeyExplanation["versions"]>[number];

/** Asks all replicas, and answers when each has answered or has had its time. */
export async function explainKey(
  { clock, self, store }: LeaderlessContext,
  engine: Pick<Engine, "trace">,
  questions: Questions,
  place: Place,
  sets: QuorumSets,
): Promise<ClientResponse> {
  const records = new Map<NodeId, Uint8Array | undefined>();
  const ask = async (node: NodeId): Promise<void> => {
    const { key, keyspace, shard } = place;
    const question = {
      kind: "read",
      shard,
      version: sets.version,
      keyspace,
      key,
      known: OTHER_HASH,
    } as const;
    const { record } = await questions.ask(node, question, "record");
    if (record !== "same") records.set(node, record?.slice());
  };
  const own = store.durable(place);
  if (sets.has(self) && own !== null) records.set(self, own?.slice());
  await Promise.all(sets.nodes.map((node) => (node === self ? undefined : ask(node).catch(ignoreNoAnswer))));
  const nowMs = clock.wallMs();
  const versions = sets.nodes.map((node) => versionAt(node, records, nowMs));
  const found = [...records.values()].filter((record) => record !== undefined);
  const merged = found.length === 0 ? undefined : decodeRecord(found.reduce(mergeEncoded));
  const live = liveValueOf(merged, nowMs);
  const { steps } = engine.trace(recordKey(place));
  return {
    kind: "explanation",
    explanation: {
      steps: steps.map(({ level = null, place: where, table = null, verdict }) => {
        return { place: where, level, table, verdict };
      }),
      valueBytes: live?.value.length ?? null,
      expiresAtMs: live?.expiresAt || null,
      versions,
    },
  };
}

function versionAt(
  node: NodeId,
  records: ReadonlyMap<NodeId, Uint8Array | undefined>,
  nowMs: number,
): Version {
  if (!records.has(node)) return { node, state: "unknown", changedAtMs: null, version: null };
  const bytes = records.get(node);
  if (bytes === undefined) return { node, state: "nothing", changedAtMs: null, version: null };
  const record = decodeRecord(bytes);
  const latest = latestOf(record);
  const state = liveValueOf(record, nowMs) === undefined ? "deleted" : "value";
  return { node, state, changedAtMs: msOf(latest), version: latest.toString(36) };
}
