/** Reads the JUnit report of `bun test`. */

export interface Report {
  readonly passed: number;
  readonly failed: number;
  /** The file, name and error of each failed test. */
  readonly failures: readonly string[];
  /** The file and name of each skipped test. */
  readonly skipped: readonly string[];
}

const FAILURE_LENGTH_MAX = 2000;
const ENTITIES: Readonly<Record<string, string>> = { lt: "<", gt: ">", amp: "&", quot: '"', apos: "'" };

/** Returns `undefined` if `xml` has no totals. Skipped tests have neither passed nor failed. */
export function parseReport(xml: string): Report | undefined {
  const totals = /<testsuites [^>]*>/.exec(xml)?.[0];
  if (totals === undefined) return undefined;
  const count = (name: string): number => Number(attribute(totals, name));
  const failed = count("failures") + count("errors");
  return {
    passed: count("tests") - failed - count("skipped"),
    failed,
    failures: failuresIn(xml),
    skipped: skippedIn(xml),
  };
}

function skippedIn(xml: string): readonly string[] {
  return Array.from(xml.matchAll(/<testcase ([^>]*)>\s*<skipped\b/g), ([, test]) =>
    withoutEntities(`skipped: ${titleOf(test!)}`),
  );
}

function failuresIn(xml: string): readonly string[] {
  return Array.from(
    xml.matchAll(/<testcase ([^>]*)>\s*<failure ([^>]*)>([^<]*)/g),
    ([, test, failure, text]) => {
      const error = text!.trim() || attribute(failure!, "message");
      const report = `failed: ${titleOf(test!)}\n${error}`;
      return withoutEntities(report).slice(0, FAILURE_LENGTH_MAX);
    },
  );
}

function titleOf(test: string): string {
  return `${attribute(test, "file")}:${attribute(test, "line")}: ${attribute(test, "name")}`;
}

function attribute(tag: string, name: string): string {
  return new RegExp(`\\b${name}="([^"]*)"`).exec(tag)?.[1] ?? "";
}

function withoutEntities(text: string): string {
  return text.replace(/&#(\d+);|&(\w+);/g, (entity, code, name) =>
    code === undefined ? (ENTITIES[name] ?? entity) : String.fromCodePoint(Number(code)),
  );
}
