import { ConnectError } from "./env.ts";

const TLS_CODE = /^ERR_(OSSL|SSL|TLS|BORINGSSL)/;

/** Plain words for the errors of OpenSSL and BoringSSL that users meet most. */
const TLS_REASONS: readonly (readonly [RegExp, string])[] = [
  [/wrong.version.number|packet.length.too.long/i, "the server does not use TLS"],
  [/bad.decrypt|bad.password.read/i, "the key is encrypted, and its passphrase is missing or wrong"],
  // About one wrong passphrase in 256 yields valid padding, and then fails like a damaged key.
  [
    /EVP_DECODE_ERROR|DECODER routines/,
    "the key is encrypted with another passphrase, or is not a valid PEM key",
  ],
  [/key.values.mismatch/i, "the key does not belong to the certificate"],
];

/** The error for a connection to `remote` that could not be opened, from what the runtime reports. */
export function connectError(remote: string, error: unknown): ConnectError {
  const { code = "EINVAL", message = "" } = error as { code?: string; message?: string };
  // Where a name has several addresses, the runtime may report only the code.
  const reason = message === "" || message.includes(code) ? message || code : `${message} (${code})`;
  if (TLS_CODE.test(code)) return tlsError(remote, reason);
  const why = code === "ECONNREFUSED" ? "connection refused" : reason;
  return new ConnectError(code, `cannot connect to ${remote}: ${why}`, { cause: error });
}

/**
 * The error for an untrusted certificate, an unusable key, or a server without TLS. Its code is `EPROTO`; a
 * retry would not help.
 */
export function tlsError(remote: string, reason: string): ConnectError {
  const explained = TLS_REASONS.find(([pattern]) => pattern.test(reason))?.[1] ?? reason;
  return new ConnectError("EPROTO", `cannot connect to ${remote} with TLS: ${explained}`);
}
