import { fromUtf8 } from "../../lib/bytes.ts";

/** The body of a response. */
export class S3Xml {
  /** The name of the root element; `undefined`: the body is not XML, and has no elements. */
  readonly name: string | undefined;
  readonly #root: Bun.XML.Value = "";

  constructor(body: Uint8Array) {
    try {
      // A service may send white space to keep the connection open while it works.
      [this.name, this.#root] = Object.entries(Bun.XML.parse(fromUtf8(body).trimStart()))[0]!;
    } catch {
      this.name = undefined;
    }
  }

  /** The texts of the elements at this path below the root. */
  texts(...path: readonly string[]): string[] {
    let values = [this.#root];
    for (const name of path)
      values = values.flatMap((value) => (typeof value === "string" ? [] : [value[name] ?? []].flat()));
    return values.map((value) => (typeof value === "string" ? value : `${value["#text"] ?? ""}`));
  }
}
