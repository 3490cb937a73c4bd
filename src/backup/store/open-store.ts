import { withoutUrlPassword } from "../../lib/url-password.ts";
import { type Job, JobError } from "../../migration/job.ts";
import { DirectoryStore } from "./directory-store.ts";
import { S3Bucket } from "./s3-bucket.ts";
import { S3Store } from "./s3-store.ts";
import type { BackupStore } from "./store.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/**
 * The store at a path or at `s3://bucket/prefix`. `variables`: the environment, with the settings for S3.
 * Throws `JobError`.
 */
export function openStore(location: string, variables: Variables, job: Job): BackupStore {
  if (location === "") throw new JobError("BAD_LOCATION", "the location of the backup is empty");
  if (!/^[a-z][a-z0-9+.-]*:\/\//i.test(location)) return new DirectoryStore(location);
  const [, bucket, path = ""] = /^s3:\/\/([^/]+)\/*(.*?)\/*$/i.exec(location) ?? [];
  if (bucket === undefined || withoutUrlPassword(location) !== location)
    throw new JobError("BAD_LOCATION", `a backup needs a directory or s3://bucket/prefix, found ${location}`);
  const prefix = path === "" ? "" : `${path}/`;
  return new S3Store(openBucket(bucket, variables, job), `s3://${bucket}/${prefix}`.slice(0, -1), prefix);
}

function openBucket(bucket: string, variables: Variables, job: Job): S3Bucket {
  const setting = (name: string): string | undefined =>
    variables[`S3_${name}`] || variables[`AWS_${name}`] || undefined;
  const [accessKeyId, secretAccessKey] = [setting("ACCESS_KEY_ID"), setting("SECRET_ACCESS_KEY")];
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw new JobError(
      "BAD_LOCATION",
      "S3 needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL",
    );
  }
  const endpoint = setting("ENDPOINT") ?? setting("ENDPOINT_URL");
  const region = setting("REGION") ?? setting("DEFAULT_REGION");
  const client = new Bun.S3Client({
    bucket,
    // Bun does not escape the key in a presigned URL, so the real one could make it unreadable.
    accessKeyId: "unused",
    secretAccessKey: "unused",
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(region === undefined ? {} : { region }),
  });
  // Bun derives a missing endpoint from the region, and a missing region from the endpoint. A presigned URL
  // shows both.
  const sample = URL.parse(client.presign("key"));
  if (sample === null) throw new JobError("BAD_LOCATION", "the endpoint or the region of S3 is not valid");
  return new S3Bucket(job, sample.origin + sample.pathname.slice(0, -"/key".length), {
    accessKeyId,
    secretAccessKey,
    sessionToken: setting("SESSION_TOKEN") ?? "",
    region: sample.searchParams.get("X-Amz-Credential")!.split("/").at(-3)!,
  });
}
