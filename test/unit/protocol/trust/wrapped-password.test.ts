import { hash, verify } from '@node-rs/argon2';
import { expect, it } from 'vitest';
import {
  getArgon2Hash,
  PasswordChecker,
  splitGalaxyPasswordHash,
} from '../../../../protocol/trust/wrapped-password.js';

const PASSWORD = 'pässword 1';
/** Hashes that `check_password` of Galaxy 26.1 accepts: with its default constants, with others, and plain SHA-1. */
const COLUMNS = [
  'PBKDF2$sha256$100000$s5dRIxqEnbFxQzus$tgITLon9dWgcK6g9rPeZ64C9dUInrfrM',
  'PBKDF2$sha512$10$Jg+OzPdpBeYBYOUo$D+mvSvab9weWVbTz0u0966wko4SsWAPX',
  'c011496188e7879792e447ede49391a5dec6924a',
];

async function wrap(column: string) {
  const { recipe = '', secret = '' } = splitGalaxyPasswordHash(column) ?? {};
  return { secret, stored: recipe + (await hash(secret, { memoryCost: 8, timeCost: 1, parallelism: 1 })) };
}

it.each(COLUMNS)('accepts only the password of %s, and not the old hash itself', async (column) => {
  const { secret, stored } = await wrap(column);
  const checker = new PasswordChecker(verify);
  expect(stored).not.toContain(secret);
  expect(await Promise.all([PASSWORD, 'other', secret].map((one) => checker.verify(stored, one)))).toEqual([
    true,
    false,
    false,
  ]);
});

it.each([
  '',
  'C011496188E7879792E447EDE49391A5DEC6924A',
  'PBKDF2$sha256$0$salt$tgITLon9dWgcK6g9rPeZ64C9dUInrfrM',
  'PBKDF2$sha256$1000001$salt$tgITLon9dWgcK6g9rPeZ64C9dUInrfrM',
  'PBKDF2$whirlpool$10$salt$tgITLon9dWgcK6g9rPeZ64C9dUInrfrM',
  'PBKDF2$sha256$10$salt$short',
])('finds no password in "%s"', (column) => {
  expect(splitGalaxyPasswordHash(column)).toBeUndefined();
});

it('does not unwrap a hash with too many iterations', () => {
  const stored = '$galaxy$pbkdf2-sha256$9999999$c2FsdA$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$aGFzaA';
  expect(getArgon2Hash(stored)).toBe(stored);
  expect(getArgon2Hash(stored.replace('9999999', '10'))).toMatch(/^\$argon2id\$/);
});
