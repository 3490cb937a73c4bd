/** The requests of `flotilla backup`, as rows of the table of request kinds. */

import type { ByteWriter, CborReader } from "../cbor.ts";
import type { BackupRequest } from "./backup-messages.ts";
import {
  decodeKey,
  decodeKeyspaceId,
  decodeNode,
  decodeShard,
  encodeKey,
  expectItems,
} from "./request-fields.ts";
import type { RequestKind } from "./request-kind.ts";

const BACKUP = {
  access: "admin",
  retry: "always",
  feature: "backups",
  needsShards: true,
  byteFields: {},
} as const;

export const BACKUP_REQUESTS = {
  openBackup: {
    type: 80,
    ...BACKUP,
    target: "backup",
    encode(writer, { shard, stream, forwarded }) {
      writer.arrayHeader(3);
      writer.uint(shard);
      writer.uint(stream);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 3);
      return {
        kind: "openBackup",
        shard: decodeShard(reader),
        stream: reader.uint(),
        forwarded: reader.bool(),
      };
    },
    describe: ({ shard }) => `snapshot of the group of shard ${shard}`,
  },
  readBackup: {
    type: 81,
    ...BACKUP,
    target: "backup",
    encode(writer, { node, stream, part }) {
      writer.arrayHeader(3);
      writer.text(node);
      writer.uint(stream);
      encodeNumberOrNil(writer, part);
    },
    decode(reader) {
      expectItems(reader, 3);
      return {
        kind: "readBackup",
        node: decodeNode(reader),
        stream: reader.uint(),
        part: decodeNumberOrNil(reader),
      };
    },
    describe: ({ node }) => `read of a snapshot on ${node}`,
  },
  readRecords: {
    type: 82,
    ...BACKUP,
    target: "backup",
    byteFields: { after: true },
    encode(writer, { shard, id, after, forwarded }) {
      writer.arrayHeader(4);
      writer.uint(shard);
      writer.uint(id);
      if (after === undefined) writer.nil();
      else encodeKey(writer, after);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 4);
      return {
        kind: "readRecords",
        shard: decodeShard(reader),
        id: decodeKeyspaceId(reader),
        after: reader.takeNil() ? undefined : decodeKey(reader),
        forwarded: reader.bool(),
      };
    },
    describe: ({ shard }) => `read of the leaderless records of shard ${shard}`,
  },
  readCatalog: {
    type: 83,
    ...BACKUP,
    target: "administration",
    encode(writer, { known, forwarded }) {
      writer.arrayHeader(2);
      encodeNumberOrNil(writer, known);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 2);
      return { kind: "readCatalog", known: decodeNumberOrNil(reader), forwarded: reader.bool() };
    },
    describe: () => "read of the keyspaces, users and functions",
  },
  recordBackup: {
    type: 84,
    ...BACKUP,
    changesCluster: () => true,
    target: "administration",
    encode(writer, { timeMs, forwarded }) {
      writer.arrayHeader(2);
      writer.uint(timeMs);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 2);
      return { kind: "recordBackup", timeMs: reader.uint(), forwarded: reader.bool() };
    },
    describe: () => "record of the backup's time",
  },
} as const satisfies {
  readonly [Kind in BackupRequest["kind"]]: RequestKind<Extract<BackupRequest, { readonly kind: Kind }>>;
};

function encodeNumberOrNil(writer: ByteWriter, number: number | undefined): void {
  if (number === undefined) writer.nil();
  else writer.uint(number);
}

function decodeNumberOrNil(reader: CborReader): number | undefined {
  return reader.takeNil() ? undefined : reader.uint();
}
