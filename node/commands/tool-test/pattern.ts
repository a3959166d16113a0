/**
 * Python regular expressions for tool tests. They run on the Cheetah interpreter's regex engine, which, unlike
 * JavaScript's, can abort a runaway match after a step limit.
 */
import { describeError } from '../../../protocol/runtime/errors.js';
import { RegexEngineInputText, runRegex } from '../../toolbox/cheetah/regex-machine.js';
import { compileRegexCached, type RegexProgram } from '../../toolbox/cheetah/regex-program.js';
import { REGEX_FLAGS } from '../../toolbox/cheetah/regex-syntax.js';
import type { TemplateEvaluationMeter } from '../../toolbox/cheetah/values.js';

/** Maximum number of regex engine steps, which is about a minute of matching. */
const STEPS_MAX = 40_000_000;

/** Thrown for an invalid regular expression or one that exceeds the step limit. The test fails with this message. */
export class ToolTestRegexError extends Error {}

export class ToolTestRegex {
  private readonly program: RegexProgram;
  private readonly source: string;

  constructor(source: string, options: { multiline?: boolean } = {}) {
    this.source = source;
    try {
      this.program = compileRegexCached(source, options.multiline ? REGEX_FLAGS.M : 0);
    } catch (error) {
      throw new ToolTestRegexError(`"${source}" is not a regular expression: ${describeError(error)}`);
    }
  }

  /** Whether the pattern matches at the start of the text, like Python's `re.match`. */
  matches(text: string): boolean {
    return this.run(new RegexEngineInputText(text), 0, false) !== undefined;
  }

  /** Counts the non-overlapping matches in the text. */
  count(text: string): number {
    const input = new RegexEngineInputText(text);
    const meter = new Steps();
    let found = 0;
    let at = 0;
    while (at <= input.codes.length) {
      const slots = this.run(input, at, true, meter);
      if (slots === undefined) break;
      found += 1;
      const [start = 0, end = 0] = slots;
      at = end > start ? end : end + 1;
    }
    return found;
  }

  private run(input: RegexEngineInputText, at: number, search: boolean, meter = new Steps()): number[] | undefined {
    try {
      return runRegex(this.program, input, at, search, {}, meter);
    } catch (error) {
      throw new ToolTestRegexError(`"${this.source}" could not be matched: ${describeError(error)}`);
    }
  }
}

/** Escapes text so that a regular expression matches it literally. */
export function escapeTestRegex(text: string): string {
  return text.replace(/[^A-Za-z0-9_]/gu, (char) => (char === '\n' ? '\\n' : `\\${char}`));
}

class Steps implements Pick<TemplateEvaluationMeter, 'step'> {
  private steps = 0;

  step(count = 1): void {
    this.steps += count;
    if (this.steps > STEPS_MAX) throw new Error('the step limit was exceeded');
  }
}
