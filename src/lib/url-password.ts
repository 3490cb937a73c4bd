/** The start of a URL that may have credentials. */
const URL_START = new RegExp(
  [
    /(?<!\b(?:s3|https?)):\/\//,
    // Below a web host or bucket, `@` is a part of the path. A colon may start a password, unless a port and
    // a plain path follow it.
    /:\/\/[^/]*(?:@|:(?!\d{1,5}\/[^@\s]{0,200}(?:\s|$)))/,
    // A slash or the colon is missing.
    /(?<=(?<![\w/])(?:redis|valkey)s?)(?::\/|\/\/)/,
  ]
    .map(({ source }) => source)
    .join("|"),
  "i",
);
/** `password@]` describes the syntax of a URL, and `@user_script` is the place of an error in Lua. */
const CREDENTIALS_END = /@(?!\]|user_(?:script|function)\b)/g;
/** The password ends with its word, or at the quotation mark that closes the URL. */
const QUERY_PASSWORD = /(\?(?:[^\s?]*?&)??password=)\S+?(?="[,\]}]|(?:"[^\s\w"]{0,3})?(?:\s|$))/gi;

/**
 * Hides the credentials of a URL in a message. A password that is not percent-encoded may contain any
 * character, so all text up to the last `@` is hidden.
 */
export function withoutUrlPassword(message: string): string {
  const text = message.replace(QUERY_PASSWORD, "$1(redacted)");
  const start = text.search(URL_START);
  const end = start < 0 ? -1 : text.matchAll(CREDENTIALS_END).reduce((_, { index }) => index, -1);
  return end <= start ? text : `${text.slice(0, start)}://(redacted)${text.slice(end)}`;
}
