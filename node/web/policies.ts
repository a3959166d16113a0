/**
 * The Content Security Policies of the web client's pages. docs/design/decisions/059-users-text.md gives the reasons.
 */
import { buildContentSecurityPolicy, getCspScriptHash } from '../../protocol/runtime/http/content-policy.js';

export function buildWebClientCsp(inlineScripts: readonly string[], { isEmbeddable = false } = {}): string {
  return buildContentSecurityPolicy({
    ...(isEmbeddable && { 'frame-ancestors': undefined }),
    // Pages embed external images, and the client queries other servers for citations, workflows and genomes.
    'default-src': '* data: blob:',
    // The client does not start without 'unsafe-eval': it compiles its own templates while it loads.
    'script-src': ["'self'", "'unsafe-eval'", ...inlineScripts.map(getCspScriptHash)].join(' '),
    'worker-src': "'self' blob:",
  });
}

/** Returns the CSP of a Vega chart's sandboxed frame. Only an online chart may load from or link to other servers. */
export function buildChartFrameCsp(script: string, isOnline: boolean): string {
  return buildContentSecurityPolicy({
    sandbox: `allow-scripts allow-downloads${isOnline ? ' allow-popups' : ''}`,
    'default-src': `${isOnline ? '* ' : ''}data: blob:`,
    'script-src': `${getCspScriptHash(script)} 'unsafe-eval'`,
  });
}

/** Returns the CSP of an institution's own welcome page, which can show and link but runs no script and sends no form. */
export function buildSiteWelcomeCsp(): string {
  return buildContentSecurityPolicy({
    // With an opaque origin, its requests would lack the gateway's routing cookie.
    sandbox: 'allow-same-origin allow-popups allow-popups-to-escape-sandbox allow-top-navigation-by-user-activation',
    'script-src': "'none'",
    'form-action': "'none'",
    'img-src': "'self' https: data:",
  });
}

/** Returns the CSP of the /node page, which allows only its own resources and requests to the network's address. */
export function buildNodeStatusPageCsp(networkUrl: string | undefined): string {
  const network = networkUrl === undefined ? '' : ` ${new URL(networkUrl).origin}`;
  return buildContentSecurityPolicy({
    'default-src': "'none'",
    'style-src': "'self'",
    'img-src': "'self'",
    'connect-src': `'self'${network}`,
  });
}
