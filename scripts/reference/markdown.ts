/** Builds Markdown that GitHub renders as intended, and that is still readable in a terminal. */

/** Joins headings, paragraphs and tables with blank lines. Empty and missing blocks are left out. */
export function blocks(...parts: readonly (string | undefined)[]): string {
  return parts.filter((part) => part !== undefined && part !== "").join("\n\n");
}

/** A table whose cells are Markdown. Pass literal text through `text` or `code` first. */
export function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  // GitHub splits a row at `|` even inside a code span.
  const cell = (markdown: string): string => markdown.replaceAll("|", "\\|").replaceAll(/\s*\n\s*/g, " ");
  return [headings, headings.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map(cell).join(" | ")} |`)
    .join("\n");
}

/** A bulleted list whose items are Markdown. */
export function list(items: readonly string[]): string {
  return items.map((item) => `- ${item}`).join("\n");
}

/** Escapes a text from the code, such as a help text. Code spans in it stay code spans. */
export function text(plain: string): string {
  return plain.replaceAll(/`[^`\n]+`|[\\`*<]|\](?=\()|(?<![a-zA-Z\d])_|_(?![a-zA-Z\d])/g, (found) =>
    found.length === 1 ? `\\${found}` : found,
  );
}

/** A code span. `literal` may contain backticks. */
export function code(literal: string): string {
  const longest = Math.max(0, ...(literal.match(/`+/g) ?? []).map((run) => run.length));
  const [fence, padding] = ["`".repeat(longest + 1), longest > 0 ? " " : ""];
  return `${fence}${padding}${literal}${padding}${fence}`;
}

/** The anchor that GitHub gives to a heading, without the `#`. */
export function anchor(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");
}
