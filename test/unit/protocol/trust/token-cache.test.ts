import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { signToken } from '../../../../protocol/trust/signed.js';
import { VerifiedTokenCache } from '../../../../protocol/trust/token-cache.js';

async function setUp() {
  const key = await NodeKey.fromSeed(new Uint8Array(32).fill(1));
  const counts = { opened: 0 };
  const tokens = new VerifiedTokenCache(
    'test',
    z.object({ n: z.number() }).refine(() => ++counts.opened > 0),
  );
  return { tokens, counts, sign: (n: number) => signToken(key, 'test', { n }) };
}

describe('the token cache', () => {
  it("verifies a token once, but runs the caller's check every time", async () => {
    const { tokens, counts, sign } = await setUp();
    const results = [true, true, false, true].map((isValid) => tokens.open(sign(1), () => isValid));
    expect(results).toEqual([{ n: 1 }, { n: 1 }, undefined, { n: 1 }]);
    expect(counts.opened).toBe(1);
  });

  it('does not cache a rejected token', async () => {
    const { tokens, counts, sign } = await setUp();
    for (let time = 0; time < 3; time++) tokens.open(sign(1), () => false);
    expect(counts.opened).toBe(3);
  });

  it('rejects a cached signature on a different payload', async () => {
    const { tokens, sign } = await setUp();
    tokens.open(sign(1), () => true);
    const mixed = [...sign(2).split('.').slice(0, 2), sign(1).split('.')[2]].join('.');
    expect(() => tokens.open(mixed, () => true)).toThrow(expect.objectContaining({ code: 'trust/bad-signature' }));
  });
});
