import { expect, test } from "bun:test";
import { connectError } from "./connect-error.ts";

test.each([
  ["ERR_OSSL_EVP_DECODE_ERROR", "error:06000066:public key routines:OPENSSL_internal:DECODE_ERROR"],
  ["ERR_OSSL_UNSUPPORTED", "error:1E08010C:DECODER routines::unsupported"],
])("%s, which a wrong passphrase sometimes causes, names the passphrase", (code, message) => {
  expect(connectError("host:1", { code, message }).message).toContain("passphrase");
});
