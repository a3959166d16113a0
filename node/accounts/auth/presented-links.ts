/**
 * Remembers which sharing links a caller has opened. A browser keeps them in a sealed cookie, which every node of the
 * network can open and which needs no account. Scripts rarely keep cookies, so the node remembers their links until it
 * restarts.
 */
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { SecretCipher } from './api-keys.js';

const CONTEXT = 'presented links';
/** Maximum number of remembered links, which keeps the cookie below 2 kB. Reopening an evicted link restores it. */
const LINKS_MAX = 40;
const SCRIPTS_MAX = 10_000;

export class OpenedSharingLinks {
  private readonly ofScripts = new LruCache<string, readonly string[]>(SCRIPTS_MAX);

  constructor(private readonly sealer: Pick<SecretCipher, 'seal' | 'open'>) {}

  /** Returns the sharing links that the caller has opened. `script` is the account of a caller using an API key. */
  of(cookie: string | undefined, script: string | undefined): ReadonlySet<string> | undefined {
    const sealed = cookie && this.sealer.open(cookie, CONTEXT);
    const links = [...(sealed ? sealed.split(' ') : []), ...((script && this.ofScripts.get(script)) || [])];
    return links.length > 0 ? new Set(links) : undefined;
  }

  /** Remembers an opened sharing link and returns the new cookie value. */
  add(known: ReadonlySet<string> | undefined, link: string, script: string | undefined): string {
    const links = [...new Set([link, ...(known ?? [])])].slice(0, LINKS_MAX);
    if (script !== undefined) this.ofScripts.set(script, links);
    return this.sealer.seal(links.join(' '), CONTEXT);
  }
}
