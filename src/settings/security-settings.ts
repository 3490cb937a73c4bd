/** The settings for TLS, the shared secret and required logins. */
import { MAY_DIFFER, pathOf, SWITCH, setting } from "./setting.ts";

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
    details: "A node with a certificate refuses connections without TLS, unless you pass `--allow-plain`.",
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
    details:
      "The node refuses nodes that do not know this secret, unless you pass `--allow-plain`. The default file is not enforced on nodes of the same machine until the cluster has users.",
    defaultText: "the file cluster-secret in the data directory, if that file exists",
    cost: "The secret encrypts nothing, so use it only in a trusted network.",
    rollingRestart:
      "Yes. The new file must contain the same secret. To change the secret itself, follow [Use a shared secret](../security.md#use-a-shared-secret).",
    isRemembered: true,
  }),
  allowAnonymous: setting({
    ...SWITCH,
    help: "accept clients and nodes from other machines without credentials",
    details:
      "Such clients act as the user `default`. Without this setting, only the addresses of the node's own machine need no credentials. The node does not remember the setting.",
    cost: "Every machine that reaches the node can read and delete all data, unless you restrict the user `default`.",
    rollingRestart: MAY_DIFFER,
  }),
  allowPlain: setting({
    ...SWITCH,
    help: "accept connections without TLS and nodes without the secret, while a running cluster adopts them",
    negationHelp: "enforce a new certificate or secret at once, because all other nodes have theirs",
    details:
      "A member that gets its first certificate or secret needs this setting or its negation. The node does not remember the setting.",
    cost: "An attacker in the network can force connections to stay unencrypted.",
    rollingRestart:
      "Yes. Pass it with the certificates or the secret in a first rolling restart, and omit it in a second one. See [Secure a running cluster](../security.md#secure-a-running-cluster).",
  }),
  requireTls: setting({
    ...SWITCH,
    help: "make TLS a requirement of the cluster, which no flag of a single node can lift",
    negationHelp: "withdraw --require-tls; the node still enforces its certificate",
    details: `When all members require TLS, the cluster records the requirement and enforces it on every node. [Turning it off](${TURNING_OFF}) then takes two steps.`,
    cost: "`--allow-plain` and `--forget-tls` need an administrator to lift the requirement first.",
    rollingRestart:
      "Yes. Give all nodes their certificates in a first rolling restart, and add this setting in a second one. See [Secure a running cluster](../security.md#secure-a-running-cluster).",
    isRemembered: true,
  }),
  requireAuth: setting({
    ...SWITCH,
    help: "refuse clients that have not logged in as a user, also those on this machine",
    negationHelp: "accept clients on this machine without a login again, unless the cluster requires a login",
    details: `While no user exists, the file \`initial-password\` in the data directory has a password with which you create the first one. When all members require a login and an administrator exists, the cluster records the requirement and enforces it on every node. [Turning it off](${TURNING_OFF}) then takes two steps.`,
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
