import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { BlobSizeTotal, toBlobSuffixesAndSizes } from '../../../../protocol/log/blob-size-total.js';

const DIGITS = 'abcdefghijklmnopqrstuvwxyz234567';
/** Files whose blob ids differ in a single digit. */
const FILES = Array.from({ length: 12 * 31 }, (_, number) => ({
  blob: `${DIGITS[1 + (number % 31)]}${'a'.repeat(Math.floor(number / 31))}`.padStart(59, 'a'),
  size: 2 ** 33 + number,
}));

it('counts each blob once while any reference to it remains', async () => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...FILES), fc.boolean()), { minLength: 1500, maxLength: 1500 });
  await fc.assert(
    fc.property(steps, (all) => {
      const total = new BlobSizeTotal();
      const references: typeof FILES = [];
      for (const [file, removes] of all) {
        const known = removes ? references.indexOf(file) : -1;
        if (known < 0) references.push(file);
        else references.splice(known, 1);
        total.count(toBlobSuffixesAndSizes([file]), known < 0 ? 1 : -1);
      }
      expect(total.bytes).toBe([...new Set(references)].reduce((sum, { size }) => sum + size, 0));
    }),
    { seed: 91, numRuns: 5, endOnFailure: true },
  );
});
