/** Hints for operators when the coordinator's check of a node's public URL fails. */

const HINTS: readonly [RegExp, string][] = [
  [/no public URL|loopback/, "Set the node's publicUrl to the HTTPS address at which other machines reach it."],
  [/not checked yet/, 'Check again in a few seconds.'],
  [
    /self.signed|unable to (verify|get)|local issuer/i,
    'Use a certificate that browsers trust, and serve its full chain. For a private certificate authority, the coordinator and `doctor` each need NODE_EXTRA_CA_CERTS=FILE.',
  ],
  [/expired|not yet valid/i, 'Renew the certificate.'],
  [/altnames|hostname/i, 'Use a certificate that covers the host name in the publicUrl option.'],
  [/plain http/, 'Serve the public URL over HTTPS, or set allowPlainHttp on the coordinator.'],
  [
    /another (node|server|nonce)|too long|status \d+|redirect|token|JSON/,
    'Configure the reverse proxy to forward every path of the public URL to this node.',
  ],
];

/** Returns the hint that matches the coordinator's reason for rejecting a public URL. */
export function getRejectedPublicUrlHint(reason: string): string {
  return (
    HINTS.find(([pattern]) => pattern.test(reason))?.[1] ??
    'Check the publicUrl option, its DNS record, and that the firewall allows connections from the coordinator.'
  );
}
