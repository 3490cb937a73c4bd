/** Turns what a file or a server of Redis holds into items for the importer. */
import { DATABASES } from "../../../../protocol/databases.ts";
import { counted } from "../../../lib/counted.ts";
import { withFooter } from "../../../redis/rdb/dump-payload.ts";
import { type FoundValue, openValue } from "../../../redis/rdb/found-value.ts";
import { isHashWithDeadlines, RDB_TYPE } from "../../../redis/rdb/value.ts";
import type { RefusedItem, Value } from "../../items.ts";

/** Up to this size, a collection goes to RESTORE in the encoding that Redis gave it. */
const PAYLOAD_BYTES_MAX = 64 * 1024;

export function valueOfFound(found: FoundValue): Value {
  const { type, body } = found;
  // The importer must see the deadlines of fields, to leave out those that have passed.
  const hasDeadlines = isHashWithDeadlines(type) || found.fieldDeadlines !== undefined;
  if (type === RDB_TYPE.string || hasDeadlines || body.remaining > PAYLOAD_BYTES_MAX) return openValue(found);
  const payload = withFooter((writer) => {
    writer.u8(type);
    writer.append(body.bytes(body.remaining));
  });
  return { type: "payload", payload };
}

export function keyspaceOf(database: number): string {
  return database === 0 ? "default" : `${database}`;
}

export function refusalOfDatabase(database: number, keys: number): RefusedItem {
  return {
    kind: "refused",
    reason:
      `database ${database} with ${counted(keys, "key")}: the last database is ${DATABASES - 1}; ` +
      `import redis://<host>/${database} with --keyspace instead`,
  };
}
