/**
 * This folder holds the keys and the signed documents on which the network's trust rests: credentials, leases, tickets
 * and others.
 * This file defines their common format, a compact JWS (RFC 7515, with EdDSA from RFC 8037). `typ` names the kind, so a
 * signature cannot be reused for another kind, and `kid` is the signer's PeerId, which contains the public key. Any
 * JOSE library can read them; this file uses node:crypto because leases must be verified synchronously.
 */
import { z } from 'zod';
import { trustErrors } from './errors.js';
import { isPeerId, type Signer, verifySignature } from './identity.js';

/** Maximum token length. Longer tokens are rejected without parsing. */
export const SIGNED_TOKEN_CHARS_MAX = 64 * 1024;

const SIGNATURE_BYTES = 64;
const TYPE_PREFIX = 'galaxy-';

// Strict: a header member that we do not know (`crit`, `jwk`, `b64`) could change what the signature means.
const header = z.strictObject({
  alg: z.literal('EdDSA'),
  typ: z.string().max(64),
  kid: z.string().max(64),
});

/** Signs `payload` as `galaxy-<kind>`. */
export function signToken<T extends object>(signer: Signer, kind: string, payload: T): string {
  const head = encodeJson({ alg: 'EdDSA', typ: TYPE_PREFIX + kind, kid: signer.peerId });
  const signed = `${head}.${encodeJson(payload)}`;
  const token = `${signed}.${Buffer.from(signer.sign(Buffer.from(signed))).toString('base64url')}`;
  if (token.length > SIGNED_TOKEN_CHARS_MAX)
    throw new Error(`a ${kind} of ${token.length} characters exceeds the token size limit`);
  return token;
}

/**
 * Verifies a token's kind, signature and schema. The caller must check the signer's authority and any expiry.
 * @throws `trust/malformed`, `trust/bad-signature`, `trust/wrong-kind`
 */
export function verifySignedToken<S extends z.ZodType>(
  token: string,
  kind: string,
  schema: S,
): { payload: z.output<S>; signer: string } {
  const malformed = (reason: string) => trustErrors('malformed', { kind, reason });
  if (token.length > SIGNED_TOKEN_CHARS_MAX) throw malformed(`it has ${token.length} characters`);
  const parts = token.split('.');
  const [head, body, signature] = parts;
  if (head === undefined || body === undefined || signature === undefined || parts.length !== 3) {
    throw malformed('it does not have three parts');
  }
  const parsedHeader = header.safeParse(decodeJson(head));
  if (!parsedHeader.success) throw malformed('its header is not supported');
  const { typ, kid } = parsedHeader.data;
  if (!isPeerId(kid)) throw malformed('its signer is not a PeerId');
  if (typ !== TYPE_PREFIX + kind) throw trustErrors('wrong-kind', { kind, found: typ });
  const signatureBytes = decodeBase64Url(signature);
  if (signatureBytes?.length !== SIGNATURE_BYTES) throw malformed('its signature is not 64 bytes');
  if (!verifySignature(kid, Buffer.from(`${head}.${body}`), signatureBytes)) {
    throw trustErrors('bad-signature', { kind });
  }
  const payload = schema.safeParse(decodeJson(body));
  if (!payload.success) {
    const issue = payload.error.issues[0];
    throw malformed(`${issue?.path.join('.') || 'its content'}: ${issue?.message ?? 'not valid'}`);
  }
  return { payload: payload.data, signer: kid };
}

export function getTokenSignature(token: string): string {
  return token.slice(token.lastIndexOf('.') + 1);
}

/** Returns a token with other values for some fields of its payload, and another signature. It must still be verified. */
export function amendToken(token: string, fields: object, signature: string): string {
  const [head, body = ''] = token.split('.');
  return `${head}.${encodeJson({ ...(decodeJson(body) as object), ...fields })}.${signature}`;
}

function encodeJson(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url');
}

/** Decodes canonical base64url only, so that each token has one spelling and tokens can be compared as strings. */
function decodeBase64Url(text: string): Buffer | undefined {
  const bytes = Buffer.from(text, 'base64url');
  return bytes.toString('base64url') === text ? bytes : undefined;
}

function decodeJson(part: string): unknown {
  const bytes = decodeBase64Url(part);
  if (bytes === undefined) return undefined;
  try {
    return JSON.parse(bytes.toString('utf8')) as unknown;
  } catch {
    return undefined;
  }
}
