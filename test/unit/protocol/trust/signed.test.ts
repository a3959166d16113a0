import { createPrivateKey, createPublicKey } from 'node:crypto';
import * as fc from 'fast-check';
import { CompactSign, compactVerify } from 'jose';
import { beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { getPublicKeyFromPeerId, NodeKey } from '../../../../protocol/trust/identity.js';
import { SIGNED_TOKEN_CHARS_MAX, signToken, verifySignedToken } from '../../../../protocol/trust/signed.js';

const schema = z.object({ account: z.string(), n: z.number().int() });
const seed = (n: number) => new Uint8Array(32).fill(n);
let key: NodeKey;
let other: NodeKey;

beforeAll(async () => {
  key = await NodeKey.fromSeed(seed(1));
  other = await NodeKey.fromSeed(seed(2));
});

const base64url = (value: object | string) =>
  Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString('base64url');

/** Returns a correctly signed token with an arbitrary header and payload. */
function signedWith(signer: NodeKey, header: object, payload: object | string): string {
  const signed = `${base64url(header)}.${base64url(payload)}`;
  return `${signed}.${Buffer.from(signer.sign(Buffer.from(signed))).toString('base64url')}`;
}

const josePrivate = (n: number) =>
  createPrivateKey({
    key: Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), seed(n)]),
    format: 'der',
    type: 'pkcs8',
  });
const josePublic = (peerId: string) =>
  createPublicKey({
    key: { kty: 'OKP', crv: 'Ed25519', x: Buffer.from(getPublicKeyFromPeerId(peerId)).toString('base64url') },
    format: 'jwk',
  });

describe('signed tokens', () => {
  it('yield their payload and signer when verified', () => {
    const token = signToken(key, 'thing', { account: 'a', n: 1 });
    expect(verifySignedToken(token, 'thing', schema)).toEqual({ payload: { account: 'a', n: 1 }, signer: key.peerId });
  });

  it('are JWS that another JOSE library verifies', async () => {
    const token = signToken(key, 'thing', { account: 'a', n: 1 });
    const { payload, protectedHeader } = await compactVerify(token, josePublic(key.peerId));
    expect(JSON.parse(Buffer.from(payload).toString())).toEqual({ account: 'a', n: 1 });
    expect(protectedHeader).toEqual({ alg: 'EdDSA', typ: 'galaxy-thing', kid: key.peerId });
  });

  it('of another JOSE library are accepted', async () => {
    const token = await new CompactSign(Buffer.from(JSON.stringify({ account: 'b', n: 2 })))
      .setProtectedHeader({ kid: key.peerId, typ: 'galaxy-thing', alg: 'EdDSA' })
      .sign(josePrivate(1));
    expect(verifySignedToken(token, 'thing', schema)).toEqual({ payload: { account: 'b', n: 2 }, signer: key.peerId });
  });

  it('are rejected with any one character changed, removed or added', () => {
    const token = signToken(key, 'thing', { account: 'a', n: 1 });
    const alphabet = 'ABgw09-_.=+/ ';
    for (let i = 0; i < token.length; i++) {
      for (const character of alphabet) {
        if (character === token[i]) continue;
        const changed = token.slice(0, i) + character + token.slice(i + 1);
        expect(() => verifySignedToken(changed, 'thing', schema), changed).toThrow(
          expect.objectContaining({ kind: 'untrusted' }),
        );
      }
      expect(() => verifySignedToken(token.slice(0, i) + token.slice(i + 1), 'thing', schema)).toThrow();
      expect(() => verifySignedToken(`${token.slice(0, i)}A${token.slice(i)}`, 'thing', schema)).toThrow();
    }
  });

  it('are rejected with any one byte of their decoded parts changed', () => {
    const token = signToken(key, 'thing', { account: 'a', n: 1 });
    const parts = token.split('.').map((part) => Buffer.from(part, 'base64url'));
    for (const [p, part] of parts.entries()) {
      for (let i = 0; i < part.length; i++) {
        const flipped = Buffer.from(part);
        flipped[i] = (flipped[i] as number) ^ 1;
        const changed = parts.map((one, q) => (p === q ? flipped : one).toString('base64url')).join('.');
        expect(() => verifySignedToken(changed, 'thing', schema)).toThrow(
          expect.objectContaining({ kind: 'untrusted' }),
        );
      }
    }
  });

  it('of one kind are rejected as another kind', () => {
    const token = signToken(key, 'thing', { account: 'a', n: 1 });
    expect(() => verifySignedToken(token, 'other', schema)).toThrow(
      expect.objectContaining({ code: 'trust/wrong-kind' }),
    );
  });

  it('are rejected when the named signer did not sign them', () => {
    const token = signedWith(other, { alg: 'EdDSA', typ: 'galaxy-thing', kid: key.peerId }, { account: 'a', n: 1 });
    expect(() => verifySignedToken(token, 'thing', schema)).toThrow(
      expect.objectContaining({ code: 'trust/bad-signature' }),
    );
  });

  it('with an unexpected or ambiguous header are rejected', () => {
    const kid = key.peerId;
    const typ = 'galaxy-thing';
    for (const header of [
      { alg: 'none', typ, kid },
      { alg: 'HS256', typ, kid },
      { alg: 'EdDSA', typ, kid, crit: ['b64'], b64: false },
      { alg: 'EdDSA', typ, kid, jwk: {} },
      { alg: 'EdDSA', typ },
      { alg: 'EdDSA', kid },
      { alg: 'EdDSA', typ, kid: 'me' },
      // A second encoding of the peer id would give one signer two names.
      { alg: 'EdDSA', typ, kid: `f${Buffer.from(kid).toString('hex')}` },
    ]) {
      const token = signedWith(key, header, { account: 'a', n: 1 });
      expect(() => verifySignedToken(token, 'thing', schema)).toThrow(
        expect.objectContaining({ code: 'trust/malformed' }),
      );
    }
  });

  it('with a valid signature but an invalid payload are rejected, naming the field', () => {
    const header = { alg: 'EdDSA', typ: 'galaxy-thing', kid: key.peerId };
    expect(() => verifySignedToken(signedWith(key, header, { account: 'a', n: 1.5 }), 'thing', schema)).toThrow(/n: /);
    expect(() => verifySignedToken(signedWith(key, header, 'not json'), 'thing', schema)).toThrow();
  });

  it('made of arbitrary text fail only with a trust error', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.string(), fc.stringMatching(/^[\w-]*\.[\w-]*\.[\w-]*$/)), (text) => {
        expect(() => verifySignedToken(text, 'thing', schema)).toThrow(expect.objectContaining({ kind: 'untrusted' }));
      }),
    );
  });

  it('over the size limit can be neither verified nor created', () => {
    expect(() => verifySignedToken('a'.repeat(SIGNED_TOKEN_CHARS_MAX + 1), 'thing', schema)).toThrow(/characters/);
    expect(() => signToken(key, 'thing', { account: 'a'.repeat(SIGNED_TOKEN_CHARS_MAX), n: 1 })).toThrow(
      /exceeds the token size limit/,
    );
  });
});
