/**
 * Tokens that come again and again, such as a cookie with each request. Checking a signature costs more than all the rest
 * of a small request, and its result never changes, so it is remembered. Whether a token is in time, and whether its signer
 * counts, is for the caller to decide each time.
 */
import { hash } from 'node:crypto';
import type { z } from 'zod';
import { Recent } from '../runtime/recent.js';
import { openToken } from './signed.js';

const REMEMBERED_MAX = 10_000;

export interface Opened<T> {
  payload: T;
  signer: string;
}

export class OpenedTokens<S extends z.ZodType> {
  /** By the SHA-256 of the token, so that no secret is kept or compared. */
  private readonly opened = new Recent<string, Opened<z.output<S>>>(REMEMBERED_MAX);

  constructor(
    private readonly kind: string,
    private readonly schema: S,
  ) {}

  /**
   * The payload, when `holds` accepts the token. Only such a one is remembered: anybody can sign tokens of his own, and
   * would push out the others with them. Errors: those of `openToken` and of `holds`.
   */
  open(token: string, holds: (opened: Opened<z.output<S>>) => boolean): z.output<S> | undefined {
    const name = hash('sha256', token, 'base64');
    const known = this.opened.get(name);
    const opened = known ?? openToken(token, this.kind, this.schema);
    if (!holds(opened)) return undefined;
    if (known === undefined) {
      // Everybody who comes with this token gets the same object.
      Object.freeze(opened.payload);
      this.opened.set(name, opened);
    }
    return opened.payload;
  }
}
