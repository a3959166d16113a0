/**
 * Python regular expressions for tool tests. They run on the Cheetah interpreter's regex engine, which, unlike
 * JavaScript's, can abort a runaway match after a step limit.
 */
import { describeError } from '../../../protocol/runtime/errors.js';
import { Input, runRegex } from '../../toolbox/cheetah/regex-machine.js';
import { type Program, programOf } from '../../toolbox/cheetah/regex-program.js';
import { FLAGS } from '../../toolbox/cheetah/regex-syntax.js';
import type { Meter } from '../../toolbox/cheetah/values.js';

/** Maximum number of regex engine steps, which is about a minute of matching. */
const STEPS_MAX = 40_000_000;

/** Thrown for an invalid regular expression or one that exceeds the step limit. The test fails with this message. */
export class PatternFault extends Error {}

export class Pattern {
  private readonly program: Program;
  private readonly source: string;

  constructor(source: string, options: { multiline?: boolean } = {}) {
    this.source = source;
    try {
      this.program = programOf(source, options.multiline ? FLAGS.M : 0);
    } catch (error) {
      throw new PatternFault(`"${source}" is not a regular expression: ${describeError(error)}`);
    }
  }

  /** Whether the pattern matches at the start of the text, like Python's `re.match`. */
  matches(text: string): boolean {
    return this.run(new Input(text), 0, false) !== undefined;
  }

  /** Counts the non-overlapping matches in the text. */
  count(text: string): number {
    const input = new Input(text);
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

  private run(input: Input, at: number, search: boolean, meter = new Steps()): number[] | undefined {
    try {
      return runRegex(this.program, input, at, search, {}, meter);
    } catch (error) {
      throw new PatternFault(`"${this.source}" could not be matched: ${describeError(error)}`);
    }
  }
}

/** Escapes text so that a regular expression matches it literally. */
export function escaped(text: string): string {
  return text.replace(/[^A-Za-z0-9_]/gu, (char) => (char === '\n' ? '\\n' : `\\${char}`));
}

class Steps implements Pick<Meter, 'step'> {
  private steps = 0;

  step(count = 1): void {
    this.steps += count;
    if (this.steps > STEPS_MAX) throw new Error('the step limit was exceeded');
  }
}
