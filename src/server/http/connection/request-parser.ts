import { HTTPParser, methods } from "node:_http_common";
import { Problem } from "../problem.ts";
import { HttpRequest } from "./request.ts";

const HEAD_BYTES_MAX = 16 * 1024;

/** Parses the requests of one connection with llhttp. */
export class RequestParser {
  readonly #parser = new HTTPParser();

  /** `onRequest` is called at the end of each head. The body is passed to the request afterwards. */
  constructor(onRequest: (request: HttpRequest) => void) {
    const parser = this.#parser;
    let request: HttpRequest;
    // Long lists of fields and trailers arrive in parts, and so do all later heads of their connection.
    let earlyFields: string[] = [];
    let earlyTarget = "";
    parser.initialize(HTTPParser.REQUEST, {}, HEAD_BYTES_MAX);
    parser[HTTPParser.kOnHeaders] = (fields: string[], target: string) => {
      earlyFields.push(...fields);
      earlyTarget += target;
    };
    parser[HTTPParser.kOnHeadersComplete] = (
      major: number,
      minor: number,
      fields: string[] | undefined,
      method: number,
      target: string | undefined,
      _status: unknown,
      _reason: unknown,
      _isUpgrade: boolean,
      keepsAlive: boolean,
    ) => {
      request = new HttpRequest({
        method: methods[method]!,
        target: target ?? earlyTarget,
        headers: headersOf(fields ?? earlyFields),
        isHttp11: major === 1 && minor === 1,
        keepsAlive,
      });
      onRequest(request);
      return 0;
    };
    parser[HTTPParser.kOnBody] = (chunk: Uint8Array) => request.pushBody(chunk);
    parser[HTTPParser.kOnMessageComplete] = () => {
      earlyFields = [];
      earlyTarget = "";
      request.endBody();
    };
  }

  /** Returns a problem if the input is malformed. The parser is unusable then. */
  parse(bytes: Uint8Array): Problem | undefined {
    let result = this.#parser.execute(bytes);
    // llhttp stops after a request that offers an upgrade, which this server ignores.
    for (let rest = bytes; typeof result === "number"; result = this.#parser.execute(rest)) {
      if (result === rest.length) return undefined;
      if (result <= 0 || result > rest.length) return new Problem("BAD_REQUEST", "invalid HTTP request");
      rest = rest.subarray(result);
    }
    if (result.code === "HPE_HEADER_OVERFLOW") {
      return new Problem("HEADERS_TOO_LARGE", `the URL and the headers exceed ${HEAD_BYTES_MAX} bytes`);
    }
    const hint =
      result.code === "HPE_INVALID_URL" ? "; percent-encode all bytes that are not printable ASCII" : "";
    return new Problem("BAD_REQUEST", `invalid HTTP request: ${result.reason}${hint}`);
  }

  close(): void {
    this.#parser.close();
  }
}

/** `fields` alternates between names and values. */
function headersOf(fields: readonly string[]): Map<string, string> {
  const headers = new Map<string, string>();
  for (let at = 0; at < fields.length; at += 2) {
    const name = fields[at]!.toLowerCase();
    const earlier = headers.get(name);
    headers.set(name, earlier === undefined ? fields[at + 1]! : `${earlier}, ${fields[at + 1]}`);
  }
  return headers;
}
