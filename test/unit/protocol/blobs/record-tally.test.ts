import { expect, it } from 'vitest';
import { digestListing } from '../../../../protocol/blobs/record-tally.js';

it('ignores whether a listing saw the files that came or went meanwhile, but not a missing file', () => {
  const [kept, added, deleted] = [1, 10, 100];
  const changed = new Map([
    [added, true],
    [deleted, false],
  ]);
  const recorded = digestListing([added, kept]);
  for (const seen of [[], [added], [deleted], [added, deleted]]) {
    expect(digestListing([kept, ...seen], changed)).toBe(recorded);
    expect(digestListing(seen, changed)).not.toBe(recorded);
  }
});
