import { Budget } from '../../../protocol/runtime/input/limits.js';
import { Fault } from '../cheetah/errors.js';
import { programOf } from '../cheetah/regex-program.js';

/** A pattern may fail late in its compilation, so only a few invalid ones are tried. */
const INVALID_PATTERN_WEIGHT = 1000;

/**
 * Limits the regular expressions of one user's document together, because twelve characters can compile to 20,000 instructions.
 * They are the texts under the keys `expression` and `pattern`. Errors: `input/over-limit`.
 */
export function checkPatterns(document: unknown, what: string): void {
  const budget = new Budget('patterns', what);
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
    return programOf(source, 0).weight;
  } catch (error) {
    // The document's own reader reports an invalid pattern, with its place.
    if (error instanceof Fault) return INVALID_PATTERN_WEIGHT;
    throw error;
  }
}
