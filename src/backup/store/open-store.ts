import { JobError } from "../job.ts";
import { DirectoryStore } from "./directory-store.ts";
import { S3Store } from "./s3-store.ts";
import type { BackupStore } from "./store.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** The store at a path or at `s3://bucket/prefix`. `variables`: the environment, with the settings for S3. Throws `JobError`. */
export function openStore(location: string, variables: Variables): BackupStore {
  if (location === "") throw new JobError("BAD_LOCATION", "the location of the backup is empty");
  if (!/^[a-z][a-z0-9+.-]*:\/\//i.test(location)) return new DirectoryStore(location);
  const [, bucket, path = ""] = /^s3:\/\/([^/]+)\/*(.*?)\/*$/i.exec(location) ?? [];
  if (bucket === undefined)
    throw new JobError("BAD_LOCATION", `a backup needs a directory or s3://bucket/prefix, found ${location}`);
  const prefix = path === "" ? "" : `${path}/`;
  return new S3Store(s3Client(bucket, variables), `s3://${bucket}/${prefix}`.slice(0, -1), prefix);
}

function s3Client(bucket: string, variables: Variables): Bun.S3Client {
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
  const sessionToken = setting("SESSION_TOKEN");
  return new Bun.S3Client({
    bucket,
    accessKeyId,
    secretAccessKey,
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(region === undefined ? {} : { region }),
    ...(sessionToken === undefined ? {} : { sessionToken }),
  });
}
