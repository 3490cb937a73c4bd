/** SeaweedFS as an S3 service on loopback. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "./eventually.ts";
import { freePorts } from "./free-port.ts";

export const WEED = Bun.which("weed");
export const BUCKET = "backups";

const PARTS = ["s3", "master", "volume", "filer"] as const;

export interface S3Server extends AsyncDisposable {
  /** The endpoint and the credentials, as environment variables. */
  readonly variables: Readonly<Record<string, string>>;
}

export async function startS3Server(): Promise<S3Server> {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-s3-"));
  const credentials = { accessKey: "test", secretKey: "test-secret" };
  const identities = [{ name: "test", credentials: [credentials], actions: ["Admin"] }];
  writeFileSync(join(directory, "s3.json"), JSON.stringify({ identities }));
  const ports = freePorts(8);
  const flags = PARTS.flatMap((part, at) => [
    `-${part}.port=${ports[2 * at]}`,
    `-${part}.port.grpc=${ports[2 * at + 1]}`,
  ]);
  const server = Bun.spawn(
    [
      ...[
        WEED!,
        "server",
        "-dir=.",
        "-ip=127.0.0.1",
        "-s3",
        "-s3.config=s3.json",
        "-s3.port.iceberg=0",
        ...flags,
      ],
      ...["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock", "-master.telemetry=false"],
      ...["-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=32", "-volume.minFreeSpace=0"],
    ],
    { cwd: directory, stdout: "ignore", stderr: "ignore" },
  );
  const stop = async (): Promise<void> => {
    server.kill("SIGKILL");
    await server.exited;
    rmSync(directory, { recursive: true });
    for (const [at, part] of PARTS.entries())
      rmSync(`/tmp/seaweedfs-${part}-grpc-${ports[2 * at + 1]}.sock`, { force: true });
  };
  try {
    await eventually("the bucket exists", async () => {
      const filer = `http://127.0.0.1:${ports[6]}`;
      await fetch(`${filer}/buckets/${BUCKET}/`, { method: "POST" });
      return (await fetch(`http://127.0.0.1:${ports[0]}/status`)).ok;
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    variables: {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${ports[0]}`,
      AWS_ACCESS_KEY_ID: credentials.accessKey,
      AWS_SECRET_ACCESS_KEY: credentials.secretKey,
    },
    [Symbol.asyncDispose]: stop,
  };
}
