/** Explains the responses of etcd's HTTP gateway that point to a set-up which `etcdctl` would accept. */

export class EtcdStatusError extends Error {
  constructor(
    readonly status: number,
    readonly text: string,
  ) {
    super(`status ${status}, ${text.trim().slice(0, 200)}`);
  }
}

/** Returns the cause and its remedy as sentences without the last full stop, or undefined for any other failure. */
export function explainEtcdFailure(error: unknown, url: URL): string | undefined {
  if (!(error instanceof EtcdStatusError)) return undefined;
  const { status, text } = error;
  if (status === 404)
    return "The endpoint has no HTTP gateway, which etcd 3.4 leaves off when it is started with a configuration file. Add `enable-grpc-gateway: true` to that file and restart etcd, and check that etcd.endpoints has etcd's client URLs";
  if (text.includes('CommonName of client'))
    return 'When etcd has users, its HTTP gateway rejects every client certificate with a common name (CN). Put a certificate without one into etcd.certFile, and set etcd.user and etcd.passwordFile';
  if (text.includes('user name is empty') || text.includes('permission denied'))
    return 'This etcd has users. Set etcd.user and etcd.passwordFile to one with read and write access to the prefix /distributed-galaxy/';
  // A cluster without a leader responds with 503 too, but with a message that starts with "etcdserver".
  if (status === 503 && url.protocol === 'https:' && /connection (closed|error)|transport|tls:/.test(text))
    return "The HTTP gateway cannot connect to its own etcd, to which it presents etcd's server certificate. Reissue that certificate with the extended key usages serverAuth and clientAuth, from a CA in etcd's trusted-ca-file, and restart etcd";
  return undefined;
}
