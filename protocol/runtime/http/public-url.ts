/** What an operator can do when the coordinator's check of a node's public URL has failed. Pure. */

const MENDS: readonly [RegExp, string][] = [
  [/no public URL|loopback/, "Set the node's publicUrl to the HTTPS address at which other machines reach it."],
  [/not checked yet/, 'Look again in a few seconds.'],
  [
    /self.signed|unable to (verify|get)|local issuer/i,
    'Use a certificate that browsers trust, and send its whole chain. For an authority of your own, the coordinator and `doctor` each need NODE_EXTRA_CA_CERTS=FILE.',
  ],
  [/expired|not yet valid/i, 'Renew the certificate.'],
  [/altnames|hostname/i, 'The certificate must name the host of the option publicUrl.'],
  [/plain http/, 'Serve it by https, or have the coordinator set allowPlainHttp.'],
  [
    /another (node|server|nonce)|too long|status \d+|redirect|token|JSON/,
    'Let the reverse proxy pass every path of that address to this node.',
  ],
];

/** `reason` is the coordinator's own sentence. */
export function publicUrlMend(reason: string): string {
  return (
    MENDS.find(([pattern]) => pattern.test(reason))?.[1] ??
    'Check the option publicUrl, its name in the DNS, and that the firewall lets the coordinator in.'
  );
}
