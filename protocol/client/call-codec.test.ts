import { expect, test } from "bun:test";
import { ByteWriter, CborReader } from "../cbor.ts";
import { nodeId } from "../ids.ts";
import { decodePipeline, encodePipeline, type Pipeline } from "./call-codec.ts";
import { decodeCommands } from "./request-fields.ts";

function roundTrip(fields: Partial<Pipeline>): Pipeline {
  const pipeline = { database: undefined, scripts: [], steps: [], ...fields };
  return decodePipeline(encodePipeline(new ByteWriter(), pipeline));
}

test("a pipeline keeps its age without a seed", () => {
  expect(roundTrip({ steps: [[Uint8Array.of(1)]], ageMs: 4000 }).ageMs).toBe(4000);
});

test("a pipeline may have no steps, unless it has a ticket or a cursor", () => {
  expect(roundTrip({}).steps).toEqual([]);
  expect(() => roundTrip({ cursor: 1 })).toThrow("without a step");
  expect(() => roundTrip({ ticket: { node: nodeId("n1"), client: 1, order: 1 } })).toThrow("without a step");
});

test("the item after the commands of a request must be null", () => {
  const decode = (item: number) => decodeCommands(new CborReader(Uint8Array.of(0x40, 0x40, item, 2)));
  expect(decode(0xf6).protocolVersion).toBe(2);
  expect(() => decode(0xf4)).toThrow("other than null");
});
