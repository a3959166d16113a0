/** Compiles a wrapper's Python regular expression. Throws with the location if it is invalid or unsupported. */
import { BoundedPattern, PatternRefused } from '../cheetah/pattern.js';
import { type Spot, unsupported } from '../errors.js';

export function pythonPattern(source: string, at: Spot): BoundedPattern {
  try {
    return new BoundedPattern(source);
  } catch (error) {
    if (!(error instanceof PatternRefused)) throw error;
    throw unsupported(`the regular expression "${source}" (${error.message})`, at);
  }
}
