/** Schemas shared by several protocols. Every string and list has a size limit, because peers supply them. */
import { z } from 'zod';
import { entityId } from '../account/entries.js';

/** An Ed25519 PeerId as text. */
export { peerIdSchema as peerId } from '../trust/identity.js';
export { entityId };
/** Maximum number of addresses per peer. A machine with more advertises only the first ones. */
export const PEER_ADDRESSES_MAX = 32;
export const multiaddrs = z.array(z.string().min(1).max(512)).max(PEER_ADDRESSES_MAX);
/** A signed token (JWS in compact form). */
export const signedTokenSchema = z.string().min(1).max(8192);
/** Short human-readable text, such as a name or reason. */
export const shortTextSchema = z.string().max(500);
/** Milliseconds since 1970. */
export const unixMillisSchema = z.number().int().nonnegative();
export const sha256HexSchema = z.string().regex(/^[0-9a-f]{64}$/);
export const nonce = z.string().regex(/^[0-9a-f]{16,128}$/);
/** An HTTP or HTTPS URL without credentials, query or fragment. */
export const httpBaseUrlSchema = z
  .url({ protocol: /^https?$/ })
  .max(512)
  .refine((text) => {
    // Zod runs this refinement even on strings that are not URLs, for example inside a union.
    if (!URL.canParse(text)) return false;
    const url = new URL(text);
    return url.username === '' && url.password === '' && url.search === '' && url.hash === '';
  }, 'must be a plain address without credentials, query or fragment');
export const version = z.string().min(1).max(64);
export const email = z.string().min(3).max(255);
export const username = z.string().min(1).max(255);
export const passwordHash = z.string().max(512);
