/**
 * The Content-Security-Policy of nodes and of the coordinator (docs/design/decisions/059-users-text.md). Every response
 * gets the default, so a new page cannot run inline script. A page that needs more states only how it differs.
 */
import { createHash } from 'node:crypto';

export const CSP_HEADER = 'content-security-policy';

const DEFAULT_DIRECTIVES = {
  'default-src': "'self'",
  'script-src': "'self'",
  'style-src': "'self' 'unsafe-inline'",
  'object-src': "'none'",
  'base-uri': "'none'",
  'form-action': "'self'",
  'frame-ancestors': "'self'",
};

/** The default policy, with the given directives added or replaced. An undefined one is removed. */
export function buildContentSecurityPolicy(directives: Readonly<Record<string, string | undefined>> = {}): string {
  return Object.entries({ ...DEFAULT_DIRECTIVES, ...directives })
    .flatMap(([name, sources]) => (sources === undefined ? [] : `${name} ${sources}`))
    .join('; ');
}

/** The entry of `script-src` that allows exactly this inline script. */
export function getCspScriptHash(script: string): string {
  return `'sha256-${createHash('sha256').update(script).digest('base64')}'`;
}

const DEFAULT_POLICY = buildContentSecurityPolicy();

interface Reply {
  hasHeader(name: string): boolean;
  header(name: string, value: string): unknown;
}

/**
 * A Fastify `onSend` hook that adds the default Content-Security-Policy. It does not run for a hijacked reply, which
 * carries the headers of another server.
 */
export function addDefaultCspHeader(_request: unknown, reply: Reply, _payload: unknown, done: () => void): void {
  if (!reply.hasHeader(CSP_HEADER)) {
    reply.header(CSP_HEADER, DEFAULT_POLICY);
    // The older equivalent of the policy's `frame-ancestors`, which Galaxy also sends.
    reply.header('x-frame-options', 'SAMEORIGIN');
  }
  // Without this header, `script-src 'self'` would let a browser run any response of this origin as a script.
  reply.header('x-content-type-options', 'nosniff');
  done();
}
