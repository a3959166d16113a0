import { expect, it, vi } from 'vitest';
import { generateUniqueSlug } from '../../../../node/data/sharing/slugs.js';

it.each([1, 99, 100, 101, 200, 50_000])('numbers the title after %i like it with few lookups', (count) => {
  const has = vi.fn((slug: string) => Number(slug.split('-')[1] ?? 1) <= count);
  expect(generateUniqueSlug('解析', 'page', { has })).toBe(`page-${count + 1}`);
  expect(has.mock.calls.length).toBeLessThan(150);
});

it('uses a gap in a short series', () => {
  expect(generateUniqueSlug('Reads', 'page', new Set(['reads', 'reads-2', 'reads-4']))).toBe('reads-3');
});
