import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { UnlocatedTemplateError } from '../cheetah/errors.js';
import { compileRegexCached } from '../cheetah/regex-program.js';

/**
 * Amount that an invalid regular expression counts towards the limit on compiled size. It is high, because compilation
 * may do a lot of work before it fails.
 */
const INVALID_PATTERN_WEIGHT = 1000;

/**
 * Limits the total compiled size of the regular expressions (keys `expression` and `pattern`) in a user's document,
 * because twelve characters can compile to 20,000 instructions.
 * @throws `input/over-limit`
 */
export function assertCompiledRegexSizeWithinLimit(document: unknown, what: string): void {
  const budget = new UntrustedInputLimitTracker('patterns', what);
  const visit = (value: unknown, key: string) => {
    if (typeof value === 'object' && value !== null) {
      for (const [name, inner] of Object.entries(value)) visit(inner, name);
    } else if (typeof value === 'string' && (key === 'expression' || key === 'pattern')) {
      budget.spend('instructions', weightOf(value));
    }
  };
  visit(document, '');
}

function weightOf(source: string): number {
  try {
    return compileRegexCached(source, 0).weight;
  } catch (error) {
    // The document's parser reports the invalid pattern later, with its location.
    if (error instanceof UnlocatedTemplateError) return INVALID_PATTERN_WEIGHT;
    throw error;
  }
}
