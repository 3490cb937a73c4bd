/** Leaves out the expired fields of a hash, and refuses deadlines that the cluster cannot store. */
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import type { RdbField } from "../../redis/rdb/value.ts";
import { type Collection, Refusal, type Value } from "../items.ts";
import { partsOf } from "../values.ts";

/** All fields of a hash have expired, so the key counts as expired. */
export class AllFieldsExpired extends Error {
  override readonly name = "AllFieldsExpired";
}

/** Passes other collections on unchanged. The iteration throws `Refusal` and `AllFieldsExpired`. */
export async function* withLiveFields(value: Value, nowMs: number): AsyncGenerator<Collection, void> {
  let hasExpired = false;
  let hasLive = false;
  function* live(fields: Iterable<RdbField>): Generator<RdbField, void> {
    for (const field of fields) {
      const [name, , deadlineMs] = field;
      if (deadlineMs !== undefined && deadlineMs <= nowMs) {
        hasExpired = true;
        continue;
      }
      if (deadlineMs !== undefined) expectStorable(name);
      hasLive = true;
      yield field;
    }
  }
  for await (const part of partsOf(value))
    yield part.type === "hash" ? { ...part, elements: live(part.elements) } : part;
  if (hasExpired && !hasLive) throw new AllFieldsExpired();
}

function expectStorable({ length }: Uint8Array): void {
  if (length > KEY_BYTES_MAX)
    throw new Refusal(
      `the name of a field that expires has ${length} bytes, and the limit is ${KEY_BYTES_MAX}`,
    );
}
