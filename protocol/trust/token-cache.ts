/**
 * Caches signature verification for tokens that are presented repeatedly, such as cookies, since it costs more than the
 * rest of a small request. The caller must still check expiry and the signer each time.
 */
import { hash } from 'node:crypto';
import type { z } from 'zod';
import { LruCache } from '../runtime/lru-cache.js';
import { verifySignedToken } from './signed.js';

const CACHE_SIZE_MAX = 10_000;

export interface VerifiedToken<T> {
  payload: T;
  signer: string;
}

export class VerifiedTokenCache<S extends z.ZodType> {
  /** Verified tokens, keyed by SHA-256 so that no secret is stored or compared. */
  private readonly opened = new LruCache<string, VerifiedToken<z.output<S>>>(CACHE_SIZE_MAX);

  constructor(
    private readonly kind: string,
    private readonly schema: S,
  ) {}

  /**
   * Verifies a token and returns its payload if `holds` accepts it. Only accepted tokens are cached, so that
   * self-signed ones cannot evict them.
   * @throws The errors of `verifySignedToken` and `holds`.
   */
  open(token: string, holds: (opened: VerifiedToken<z.output<S>>) => boolean): z.output<S> | undefined {
    const name = hash('sha256', token, 'base64');
    const known = this.opened.get(name);
    const opened = known ?? verifySignedToken(token, this.kind, this.schema);
    if (!holds(opened)) return undefined;
    if (known === undefined) {
      // Freeze the payload, because all callers with this token share it.
      Object.freeze(opened.payload);
      this.opened.set(name, opened);
    }
    return opened.payload;
  }
}
