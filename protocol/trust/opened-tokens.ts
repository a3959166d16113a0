/**
 * Caches signature verification for tokens that are presented repeatedly, such as cookies, since it costs more than the
 * rest of a small request. The caller must still check expiry and the signer each time.
 */
import { hash } from 'node:crypto';
import type { z } from 'zod';
import { Recent } from '../runtime/recent.js';
import { openToken } from './signed.js';

const CACHE_SIZE_MAX = 10_000;

export interface Opened<T> {
  payload: T;
  signer: string;
}

export class OpenedTokens<S extends z.ZodType> {
  /** Verified tokens, keyed by SHA-256 so that no secret is stored or compared. */
  private readonly opened = new Recent<string, Opened<z.output<S>>>(CACHE_SIZE_MAX);

  constructor(
    private readonly kind: string,
    private readonly schema: S,
  ) {}

  /**
   * Verifies a token and returns its payload if `holds` accepts it. Only accepted tokens are cached, so that
   * self-signed ones cannot evict them.
   * @throws The errors of `openToken` and `holds`.
   */
  open(token: string, holds: (opened: Opened<z.output<S>>) => boolean): z.output<S> | undefined {
    const name = hash('sha256', token, 'base64');
    const known = this.opened.get(name);
    const opened = known ?? openToken(token, this.kind, this.schema);
    if (!holds(opened)) return undefined;
    if (known === undefined) {
      // Freeze the payload, because all callers with this token share it.
      Object.freeze(opened.payload);
      this.opened.set(name, opened);
    }
    return opened.payload;
  }
}
