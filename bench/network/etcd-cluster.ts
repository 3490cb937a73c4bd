/** etcd on slow links. The numbers are the fields of its `rpc.proto`. */
import { once } from "node:events";
import { connect } from "node:http2";
import { askEtcd, type EtcdStatus, startEtcd } from "../harness/peers.ts";
import type { ServerProcess } from "../harness/servers.ts";
import { SlowLinks } from "../harness/slow-links.ts";
import { decodeFields, field } from "../load/protobuf.ts";
import type { Cluster, Session } from "./cluster.ts";

const MESSAGE_PREFIX_BYTES = 5;

export async function etcdCluster(): Promise<Cluster> {
  const links = new SlowLinks();
  const servers = await startEtcd({ "max-request-bytes": 10_000_000 }, links);
  return {
    servers,
    links,
    connect: openSession,
    async replicas({ port }) {
      const status = await askEtcd<EtcdStatus>(port, "maintenance/status");
      return [{ term: Number(status.raftTerm), appliedIndex: Number(status.raftAppliedIndex) }];
    },
    replace: servers.replace,
    async [Symbol.asyncDispose]() {
      await servers[Symbol.asyncDispose]();
      links[Symbol.dispose]();
    },
  };
}

/** Long values need the flow control of HTTP/2, which `GrpcConnection` lacks. */
async function openSession({ port }: ServerProcess, isStale = false): Promise<Session> {
  // An error of the connection also fails its calls.
  const session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 100 }).on("error", () => {});
  await once(session, "connect");
  const call = async (method: string, key: string, rest: Uint8Array): Promise<Uint8Array> => {
    const request = Buffer.concat([Buffer.alloc(MESSAGE_PREFIX_BYTES), field(1, Buffer.from(key)), rest]);
    request.writeUInt32BE(request.length - MESSAGE_PREFIX_BYTES, 1);
    const stream = session.request({
      ":method": "POST",
      ":path": `/etcdserverpb.KV/${method}`,
      "content-type": "application/grpc",
    });
    stream.end(request);
    const reply = Buffer.concat(await stream.toArray());
    if (reply.length === 0) throw new Error(`etcd failed a ${method}`);
    return reply.subarray(MESSAGE_PREFIX_BYTES);
  };
  return {
    set: (key, value) => call("Put", key, field(2, Buffer.from(value))),
    async get(key) {
      const entry = decodeFields(await call("Range", key, field(7, Number(isStale)))).get(2);
      return entry === undefined ? null : String(decodeFields(entry as Buffer).get(5));
    },
    [Symbol.dispose]: () => session.destroy(),
  };
}
