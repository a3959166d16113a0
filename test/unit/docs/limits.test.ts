import { it } from 'vitest';
import { describeLimit, type InputLimitUnit, UNTRUSTED_INPUT_LIMITS } from '../../../protocol/runtime/input/limits.js';
import { expectSection, formatMarkdownTable } from '../../fixtures/docs/markdown.js';

it('docs/reference/limits.md lists the limits in force', () => {
  const rows = Object.entries(UNTRUSTED_INPUT_LIMITS).flatMap(([kind, { max }]) =>
    Object.entries(max).map(([unit, count]) => [`\`${kind}.${unit}\``, describeLimit(unit as InputLimitUnit, count)]),
  );
  expectSection('docs/reference/limits.md', 'inputs', formatMarkdownTable(['limit', 'at most'], rows));
});
