/** The forms of a backup's requests that programs and nodes of 0.9.0 send or need. */
import { expect, test } from "bun:test";
import { written } from "../../test/support/protocol/frames.ts";
import { CborReader } from "../cbor.ts";
import { REQUEST_KINDS } from "./request-kinds.ts";

const { changes, openBackup } = REQUEST_KINDS;
const readerOf = (hex: string): CborReader => new CborReader(Uint8Array.fromHex(hex));

test.each(["830102f4", "840102f4f5"])("openBackup is read from %s, and written with a fourth item", (hex) => {
  const reader = readerOf(hex);
  const request = openBackup.decode(reader);
  expect(reader.remaining).toBe(0);
  expect(written((writer) => openBackup.encode(writer, request)).toHex()).toBe("840102f4f5");
});

test.each(["f6", "f5", "00"])("a request for all changes is read with %s, and written with 0", (filters) => {
  const request = changes.decode(readerOf(`886000000100${filters}05f4`));
  expect(request).toHaveProperty("filters", undefined);
  expect(written((writer) => changes.encode(writer, request)).toHex()).toBe("8860000001000005f4");
});
