/** Compiles a wrapper's Python regular expression. Throws with the location if it is invalid or unsupported. */
import { InvalidPythonRegexError, StepLimitedRegex } from '../cheetah/pattern.js';
import { unsupportedFeatureError, type WrapperSourcePosition } from '../errors.js';

export function compilePythonPattern(source: string, at: WrapperSourcePosition): StepLimitedRegex {
  try {
    return new StepLimitedRegex(source);
  } catch (error) {
    if (!(error instanceof InvalidPythonRegexError)) throw error;
    throw unsupportedFeatureError(`the regular expression "${source}" (${error.message})`, at);
  }
}
