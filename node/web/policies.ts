/** How the policies of the web client's pages differ from the default. docs/decisions/059-users-text.md gives the reasons. */
import { contentPolicy, scriptHash } from '../../protocol/runtime/http/content-policy.js';

export function clientPolicy(inlineScripts: readonly string[]): string {
  return contentPolicy({
    // Pages show images of other servers, and the client asks other servers for citations, workflows and genomes.
    'default-src': '* data: blob:',
    // The client does not start without 'unsafe-eval': it compiles its own templates while it loads.
    'script-src': ["'self'", "'unsafe-eval'", ...inlineScripts.map(scriptHash)].join(' '),
    'worker-src': "'self' blob:",
  });
}

/** The frame of a Vega chart has an opaque origin. Only an online chart may load from other servers, or link to them. */
export function chartPolicy(script: string, isOnline: boolean): string {
  return contentPolicy({
    sandbox: `allow-scripts allow-downloads${isOnline ? ' allow-popups' : ''}`,
    'default-src': `${isOnline ? '* ' : ''}data: blob:`,
    'script-src': `${scriptHash(script)} 'unsafe-eval'`,
  });
}

/** The page /node has nothing but its own scripts and style. */
export function nodePagePolicy(networkUrl: string | undefined): string {
  const network = networkUrl === undefined ? '' : ` ${new URL(networkUrl).origin}`;
  return contentPolicy({
    'default-src': "'none'",
    'style-src': "'self'",
    'img-src': "'self'",
    'connect-src': `'self'${network}`,
  });
}
