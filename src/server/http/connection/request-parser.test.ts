import { expect, test } from "bun:test";
import { testSeed } from "../../../../test/support/seed.ts";
import { seededRandom } from "../../../lib/prng.ts";
import type { HttpRequest } from "./request.ts";
import { RequestParser } from "./request-parser.ts";

const random = seededRandom(testSeed(import.meta.file));
const INPUT =
  "PUT /a?b HTTP/1.1\r\nX: 1\r\nEmpty:\r\nConnection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 3\r\n\r\nabc" +
  "PUT /c HTTP/1.1\r\nX: 2\r\nx: 3\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nde\r\n1\r\nf\r\n0\r\nX: trailer\r\n\r\n" +
  `GET /g HTTP/1.1\r\n${"Y: z\r\n".repeat(40)}X: 4\r\n\r\n`;

function parseInPieces(input: Uint8Array) {
  const requests: HttpRequest[] = [];
  const parser = new RequestParser((request) => requests.push(request));
  let problem: Error | undefined;
  for (let at = 0; at < input.length && problem === undefined; ) {
    const end = at + 1 + random.below(40);
    problem = parser.parse(input.subarray(at, end));
    at = end;
  }
  parser.close();
  return { requests, problem };
}

test("requests are the same wherever their bytes are split", async () => {
  for (let run = 0; run < 200; run++) {
    const { requests, problem } = parseInPieces(Buffer.from(INPUT));
    const parts: unknown[] = [problem];
    for (const request of requests) {
      parts.push(`|${request.method} ${request.target} ${request.headers.get("x")} `);
      await request.readBody((chunk) => parts.push(Buffer.from(chunk)) > 0);
    }
    expect(parts.join("")).toBe("|PUT /a?b 1 abc|PUT /c 2, 3 def|GET /g 4 ");
  }
});

test("damaged input never yields a target that is unsafe in a Location header", () => {
  for (let run = 0; run < 2000; run++) {
    const input = Buffer.from(INPUT);
    input[random.below(input.length)] = random.below(256);
    for (const { target } of parseInPieces(input).requests) expect(target).toMatch(/^[!-~]+$/);
  }
});
