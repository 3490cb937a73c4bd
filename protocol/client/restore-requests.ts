/** The requests of a restore, as rows of the table of request kinds. */
import { decodeObject, encodeObject } from "../cbor-object.ts";
import {
  beginKeyBody,
  decodeKeyspace,
  decodeQuorumWrite,
  decodeShard,
  decodeStamp,
  encodeStamp,
  endKeyBody,
  expectItems,
  expectKeyBody,
} from "./request-fields.ts";
import type { RequestKind } from "./request-kind.ts";
import {
  type ChangeRestore,
  RESTORE_CHANGES,
  RESTORE_PHASES,
  type RestoreCatalog,
  type RestoreData,
  restoreCatalogSchema,
} from "./restore-messages.ts";

export const CHANGE_RESTORE = {
  type: 100,
  access: "admin",
  target: "administration",
  retry: "always",
  changesCluster: ({ action }) => action !== "check",
  needsShards: true,
  byteFields: {},
  encode(writer, { action, token, catalog, forwarded }) {
    writer.arrayHeader(4);
    writer.uint(RESTORE_CHANGES.indexOf(action));
    writer.uint(token);
    if (catalog === undefined) writer.nil();
    else writer.bytes(encodeObject(catalog));
    writer.bool(forwarded);
  },
  decode(reader): ChangeRestore {
    expectItems(reader, 4);
    const action = RESTORE_CHANGES[reader.uint()] ?? reader.refuse("an unknown change of a restore");
    const token = reader.uint();
    const catalog = action === "abandon" && reader.takeNil() ? undefined : decodeCatalog(reader.bytes());
    return { kind: "changeRestore", action, token, catalog, forwarded: reader.bool() };
  },
  describe: () => "restore",
} as const satisfies RequestKind<ChangeRestore>;

export const RESTORE_DATA = {
  type: 101,
  access: "write",
  target: "shard",
  retry: "withSession",
  needsShards: true,
  byteFields: { data: true },
  encode(writer, request) {
    beginKeyBody(writer, 8, request);
    encodeStamp(writer, request.stamp);
    writer.uint(request.shard);
    writer.uint(request.epoch);
    writer.uint(RESTORE_PHASES.indexOf(request.step));
    writer.uint(request.position);
    writer.bytes(request.data);
    endKeyBody(writer, request);
  },
  decode(reader) {
    const more = expectKeyBody(reader, 8);
    return {
      kind: "restoreData",
      stamp: decodeStamp(reader),
      shard: decodeShard(reader),
      epoch: reader.uint(),
      step: RESTORE_PHASES[reader.uint()] ?? reader.refuse("an unknown step of a restore"),
      position: reader.uint(),
      data: reader.bytes(),
      keyspace: decodeKeyspace(reader, more),
      quorum: decodeQuorumWrite(reader, more),
    };
  },
  describe: ({ shard }) => `restore of shard ${shard}`,
} as const satisfies RequestKind<RestoreData>;

function decodeCatalog(bytes: Uint8Array): RestoreCatalog {
  return restoreCatalogSchema(decodeObject(bytes), "catalog");
}
