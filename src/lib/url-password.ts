/** The start of a URL that may have credentials, also with a missing slash. Below a web host or bucket, `@` is a part of the path. */
const URL_START =
  /(?<!\b(?:s3|https?)):\/\/|:\/\/[^/]*(?:@|:(?!\d{1,5}\/))|(?<=\b(?:redis|valkey)s?)(?::\/|\/\/)/i;
/** `password@]` describes the syntax of a URL, and `@user_script` is the place of an error in Lua. */
const CREDENTIALS_END = /@(?!\]|user_(?:script|function)\b)/g;
/** The password ends with its word, or at the quotation mark that closes the URL. */
const QUERY_PASSWORD = /([?&]password=)\S+?(?=(?:"[^\s\w"]{0,3})?(?:\s|$))/gi;

/**
 * Hides the credentials of a URL in a message. A password that is not percent-encoded may contain any character, so all text up to the
 * last `@` is hidden.
 */
export function withoutUrlPassword(message: string): string {
  const text = message.replace(QUERY_PASSWORD, "$1(redacted)");
  const start = text.search(URL_START);
  const end = start < 0 ? -1 : text.matchAll(CREDENTIALS_END).reduce((_, { index }) => index, -1);
  return end <= start ? text : `${text.slice(0, start)}://(redacted)${text.slice(end)}`;
}
