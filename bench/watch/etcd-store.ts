/**
 * etcd's gRPC API. Requests go to the leader, as those of Flotilla's client do. The numbers are the fields of
 * etcd's `rpc.proto`.
 */
import type { Servers } from "../harness/servers.ts";
import { GrpcConnection } from "../load/grpc-connection.ts";
import { decodeFields, field } from "../load/protobuf.ts";
import { type Store, VALUE } from "./store.ts";

const COMPARE_MOD_REVISION = 2;

export async function connectEtcd(servers: Servers): Promise<Store> {
  const address = { host: "127.0.0.1", port: (await servers.leader()).port };
  const writer = new GrpcConnection(address);
  const put = (key: Uint8Array): Uint8Array[] => [field(1, key), field(2, VALUE)];
  const hasRevision = (key: Uint8Array, revision: number): Uint8Array =>
    field(1, field(2, COMPARE_MOD_REVISION), field(3, key), field(6, revision));
  const isUnchanged = async (key: Uint8Array): Promise<Uint8Array> => {
    const found = decodeFields(await writer.call("KV/Range", field(1, key))).get(2) as Uint8Array | undefined;
    return hasRevision(key, found === undefined ? 0 : Number(decodeFields(found).get(3)));
  };
  return {
    servers,
    put: (key) => writer.call("KV/Put", ...put(key)),
    async putAtRevision(key, revision) {
      const reply = decodeFields(
        await writer.call("KV/Txn", hasRevision(key, revision), field(2, field(2, ...put(key)))),
      );
      if (reply.get(2) !== 1n) throw new Error("a comparison failed on etcd");
      return Number(decodeFields(reply.get(1) as Uint8Array).get(3));
    },
    async transfer(from, to) {
      const compare = await Promise.all([isUnchanged(from), isUnchanged(to)]);
      const success = [from, to].map((key) => field(2, field(2, ...put(key))));
      return decodeFields(await writer.call("KV/Txn", ...compare, ...success)).get(2) === 1n;
    },
    watch(key, onEvent) {
      const reader = new GrpcConnection(address);
      return new Promise((resolve, reject) => {
        // The first response confirms the watch. Field 11 has the events.
        const onMessage = (message: Uint8Array): void =>
          decodeFields(message).has(11) ? onEvent() : resolve(reader);
        reader.stream("Watch/Watch", field(1, field(1, key)), { onMessage, onEnd: reject });
      });
    },
    [Symbol.dispose]: () => writer[Symbol.dispose](),
  };
}
