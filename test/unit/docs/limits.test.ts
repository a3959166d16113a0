import { it } from 'vitest';
import {
  describeLimit,
  UNTRUSTED_INPUT_LIMITS,
  type UntrustedInputLimitUnit,
} from '../../../protocol/runtime/input/limits.js';
import { expectSection, formatMarkdownTable } from '../../fixtures/docs/markdown.js';

it('docs/reference/limits.md lists the limits in force', () => {
  const rows = Object.entries(UNTRUSTED_INPUT_LIMITS).flatMap(([kind, { max }]) =>
    Object.entries(max).map(([unit, count]) => [
      `\`${kind}.${unit}\``,
      describeLimit(unit as UntrustedInputLimitUnit, count),
    ]),
  );
  expectSection('docs/reference/limits.md', 'inputs', formatMarkdownTable(['limit', 'at most'], rows));
});
