import { S3Xml } from "./s3-xml.ts";

/**
 * Whether a gateway has answered a read with a page of its own, such as a notice of maintenance. A redirect
 * alone does not prove that, because some gateways redirect every read to the storage. `hasSucceeded`: the
 * endpoint is known to be an S3 service.
 */
export function isGatewayPage(
  { method, key }: { readonly method: string; readonly key: string },
  { ok, status, redirected, url, headers }: Response,
  body: Buffer,
  hasSucceeded: boolean,
): boolean {
  if (method !== "GET" && method !== "HEAD") return false;
  if (key === "")
    return (
      (redirected || (ok && hasSucceeded)) && new S3Xml(body).name !== (ok ? "ListBucketResult" : "Error")
    );
  const isHtml = headers.get("content-type")?.startsWith("text/html") === true;
  // No file of a backup begins with markup.
  if (status === 200 && (method === "HEAD" ? isHtml : /^\s*</.test(body.toString("utf8", 0, 256))))
    return true;
  if (!redirected || new URL(url).pathname.endsWith(key.slice(key.lastIndexOf("/") + 1))) return false;
  if (isHtml) return true;
  if (method === "HEAD") return !headers.has("etag");
  // Every read of a file asks for a range.
  return status !== 206 && status !== 416 && new S3Xml(body).name !== "Error";
}
