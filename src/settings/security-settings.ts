/** The settings for TLS, the shared secret and required logins. */
import { pathOf, SWITCH, setting } from "./setting.ts";

const TLS_FILE = {
  ...pathOf("file"),
  cost: "Encryption takes CPU time on each TLS connection.",
  rollingRestart:
    "Yes. A node also reloads the file when its content changes, so [renewing a certificate](../security.md#renew-a-certificate) needs no restart.",
  isRemembered: true,
} as const;

const TURNING_OFF = "../security.md#turn-required-authentication-or-tls-off";

export const SECURITY_SETTINGS = {
  tlsCert: setting({
    ...TLS_FILE,
    help: "certificate of this node (PEM); needs --tls-key and --tls-ca",
    details:
      "A node with a certificate accepts both TLS connections and plain connections on the same port. Add `--require-tls` to refuse plain connections.",
  }),
  tlsKey: setting({
    ...TLS_FILE,
    help: "private key of the certificate in --tls-cert (PEM)",
  }),
  tlsCa: setting({
    ...TLS_FILE,
    help: "certificate of the authority that signs the certificates of all nodes and users (PEM)",
    details: "The file may contain the certificates of several authorities.",
  }),
  clusterSecretFile: setting({
    ...pathOf("file"),
    help: "file with a shared secret, with which nodes that have no certificates authenticate each other",
    defaultText: "the file cluster-secret in the data directory, if that file exists",
    cost: "The secret encrypts nothing, so use it only in a trusted network.",
    rollingRestart:
      "Yes. The new file must contain the same secret. To change the secret itself, follow [Use a shared secret](../security.md#use-a-shared-secret).",
    isRemembered: true,
  }),
  requireTls: setting({
    ...SWITCH,
    help: "refuse connections without TLS, and connect to other nodes only with TLS",
    negationHelp: "accept connections without TLS again, unless the cluster requires TLS",
    details: `When all members require TLS, the cluster records the requirement and enforces it on every node. [Turning it off](${TURNING_OFF}) then takes two steps.`,
    cost: "Every client must use TLS, and encryption takes CPU time.",
    rollingRestart:
      "Yes. Give all nodes their certificates in a first rolling restart, and add this setting in a second one. See [Secure a running cluster](../security.md#secure-a-running-cluster).",
    isRemembered: true,
  }),
  requireAuth: setting({
    ...SWITCH,
    help: "refuse clients that have not logged in as a user",
    negationHelp: "accept clients without a login again, unless the cluster requires a login",
    details: `When all members require a login and an administrator exists, the cluster records the requirement and enforces it on every node. [Turning it off](${TURNING_OFF}) then takes two steps.`,
    cost: "Every client needs a user with a password or a certificate.",
    rollingRestart:
      "Yes. Create the users, and give their credentials to your clients, before you restart the first node.",
    isRemembered: true,
  }),
  forgetTls: setting({
    ...SWITCH,
    help: "stop using the TLS files that this node remembers from its last start",
    details: "If the node requires TLS, also pass `--no-require-tls`.",
    cost: "The connections of the node are no longer encrypted. In a cluster with users, the nodes then need a shared secret.",
    rollingRestart: `Yes. First [stop requiring TLS](${TURNING_OFF}) on all nodes.`,
  }),
  forgetSecretFile: setting({
    ...SWITCH,
    help: "stop using the --cluster-secret-file that this node remembers from its last start",
    cost: "In a cluster with users, the nodes then need certificates to authenticate each other.",
    rollingRestart: "Yes. In a cluster with users, first give all nodes their certificates.",
  }),
};
