/** The start of a URL that may have credentials. Below a plain bucket of S3, `@` is a part of the path. */
const URL_START = /(?<!\bs3):\/\/|:\/\/[^/]*[:@]/i;

/**
 * Hides the credentials of a URL in a message. A password that is not percent-encoded may contain any character, so all text up to the
 * last `@` is hidden.
 */
export function withoutUrlPassword(text: string): string {
  const start = text.search(URL_START);
  const end = text.lastIndexOf("@");
  // `password@]` describes the syntax of a URL.
  if (start < 0 || end < start || text[end + 1] === "]") return text;
  return `${text.slice(0, start)}://(redacted)${text.slice(end)}`;
}
