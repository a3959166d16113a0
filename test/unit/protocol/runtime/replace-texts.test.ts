import { expect, it } from 'vitest';
import { createTextReplacer } from '../../../../protocol/runtime/text/replace-texts.js';

it('replaces the longest key at each place, and never what it has inserted', () => {
  const replace = createTextReplacer(
    new Map([
      ['/runs/a.fq', '/runs/b'],
      ['/runs/a.fq.gz', '$&'],
      ['/runs/b', 'B'],
      ['/r', 'R'],
    ]),
  );
  expect(replace('cat /runs/a.fq.gz /runs/a.fq /runs/c /runs/b')).toBe('cat $& /runs/b Runs/c B');
});
