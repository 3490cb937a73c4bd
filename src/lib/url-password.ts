/** The start of a URL that may have credentials, also with a missing slash. Below a plain web host or bucket, `@` is a part of the path. */
const URL_START = /(?<!\b(?:s3|https?)):\/\/|:\/\/[^/]*[:@]|(?<=\brediss?):\//i;
/** `password@]` describes the syntax of a URL, and `@user_script` is the place of an error in Lua. */
const CREDENTIALS_END = /@(?!\]|user_(?:script|function)\b)/g;
const QUERY_PASSWORD = /([?&]password=)[^\s"]+/gi;

/**
 * Hides the credentials of a URL in a message. A password that is not percent-encoded may contain any character, so all text up to the
 * last `@` is hidden.
 */
export function withoutUrlPassword(text: string): string {
  const start = text.search(URL_START);
  const end = start < 0 ? -1 : text.matchAll(CREDENTIALS_END).reduce((_, { index }) => index, -1);
  const shown = end <= start ? text : `${text.slice(0, start)}://(redacted)${text.slice(end)}`;
  return shown.replace(QUERY_PASSWORD, "$1(redacted)");
}
