import { expect, it } from 'vitest';
import { GalaxyIdCipher } from '../../../../../node/import/source/id-cipher.js';

// Galaxy's own encoder gave these ids.
it.each([
  ['a test secret', undefined, 1, '0ecc7819f2bd4ef3'],
  ['a test secret', undefined, 10_000_000, '41f922b05dd8ed60c956f93363e2797d'],
  ['a test secret', 'drs', 1, '572fdef87af48135'],
  ['USING THE DEFAULT IS NOT SECURE!', undefined, 9999999, '1b8cc022a6c2ee43'],
  ['ä0123456'.repeat(6), 'drs', 42, 'a3f6cc4340cffb37'],
])('converts ids under the secret "%s" and the kind %s: row %i', (secret, kind, row, id) => {
  const cipher = new GalaxyIdCipher(secret, kind);
  expect([cipher.encode(row), cipher.decode(id), cipher.decode(id.toUpperCase())]).toEqual([id, row, row]);
});

it("decodes neither another secret's id nor other text", () => {
  const cipher = new GalaxyIdCipher('another secret');
  for (const text of ['0ecc7819f2bd4ef3', '', '12', 'z'.repeat(16), `F${cipher.encode(1)}`])
    expect(cipher.decode(text)).toBeUndefined();
});
