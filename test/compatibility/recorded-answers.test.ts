/**
 * What 6f59d9b was asked and answered, recorded from its client, nodes and `bun run cli --json`. Today's
 * nodes answer the same bytes, and today's commands print at least the same fields.
 */
import { describe, expect, test } from "bun:test";
import { decode } from "cbor-x";
import {
  ByteWriter,
  CLIENT_FRAME_BYTES_MAX,
  decodeRequest,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  type Frame,
  FrameReader,
} from "../../protocol/protocol.ts";
import { runOnce } from "../../src/cli/cli.ts";
import { connect } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";
import { RawConnection } from "../support/raw-connection.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import conversation from "./released/conversation-6f59d9b.json";
import replies from "./released/replies-6f59d9b.json";
import { missingFields } from "./same-fields.ts";

function frameOf(hex: string): Frame {
  const reader = new FrameReader(CLIENT_FRAME_BYTES_MAX);
  reader.push(Buffer.from(hex, "hex"));
  return reader.next()!;
}

/** The frame with its body decoded by another library. The order of a map's fields does not count. */
const plain = (frame: Frame) => ({ ...frame, body: decode(frame.body) });

const hexOf = (writer: ByteWriter): string => Buffer.from(writer.view()).toString("hex");

/** 6f59d9b refused leaderless keyspaces. */
function isAdded(request: string): boolean {
  const decoded = decodeRequest(frameOf(request));
  return decoded.kind === "createKeyspace" && decoded.mode === "quorum";
}

test("a field that is missing or has another type is found", () => {
  const released = { leader: "n1", term: 3, moves: null, shards: [{ id: 1, replicas: [] }] };
  expect(missingFields(released, { ...released, moves: [], more: true })).toEqual([]);
  const found = { leader: "n1", term: "3", shards: [{ id: 0 }, { replicas: [] }] };
  expect(missingFields(released, found)).toEqual([
    "answer.term is string, and was number",
    "answer.moves is missing",
    "answer.shards[0].replicas is missing",
    "answer.shards[1].id is missing",
  ]);
});

describe("the wire protocol", () => {
  const cluster = sharedCluster({ nodes: 1, shards: 4 });

  test("requests and answers are read and written as they were", () => {
    const writer = new ByteWriter();
    for (const { title, request, answer } of conversation) {
      const asked = frameOf(request);
      writer.reset();
      encodeRequest(writer, decodeRequest(asked), asked.requestId);
      expect([title, plain(frameOf(hexOf(writer)))]).toEqual([title, plain(asked)]);
      const answered = frameOf(answer);
      writer.reset();
      encodeResponse(writer, decodeResponse(answered), answered.requestId);
      expect([title, plain(frameOf(hexOf(writer)))]).toEqual([title, plain(answered)]);
    }
  });

  test("a node answers recorded requests with the same fields", async () => {
    const connection = await RawConnection.open(cluster().nodes[0]!.port);
    await connection.handshake();
    for (const { title, request, answer } of conversation) {
      connection.send(Buffer.from(request, "hex"));
      const expected = decodeResponse(frameOf(answer));
      const found = await connection.response();
      if (isAdded(request)) {
        expect([expected.kind, found.kind]).toEqual(["error", "integer"]);
        continue;
      }
      expect([title, found.kind]).toEqual([title, expected.kind]);
      expect([title, missingFields(expected, found)]).toEqual([title, []]);
    }
    connection.close();
  });
});

describe("bun run cli --json", () => {
  const cluster = sharedCluster({ shards: 4 });

  test("has the same fields", async () => {
    // Only a leader shows its followers.
    await eventually("every node leads a group", async () => {
      const { shards } = await cluster().status();
      return new Set(shards.map(({ leader }) => leader)).size === 3;
    });
    for (const { command, code, json } of replies) {
      let output = "";
      const exitCode = await runOnce(["--json", ...command.split(" ")], {
        variables: { FLOTILLA_ADDR: cluster().addresses().join() },
        look: { tables: false, colors: false },
        connect,
        readInput: () => Promise.resolve(new Uint8Array()),
        writeOut: (bytes) => {
          output += Buffer.from(bytes).toString();
        },
        flush: () => Promise.resolve(),
        wait: () => Promise.resolve(),
        writeError: () => {},
      });
      expect([command, exitCode, missingFields(json, JSON.parse(output))]).toEqual([command, code, []]);
    }
  });
});
