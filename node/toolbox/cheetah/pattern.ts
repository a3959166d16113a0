/**
 * Python regular expressions outside templates: in validators, filters, `<discover_datasets>` and `<stdio>`. They run
 * on the interpreter's step-limited engine, because a malicious pattern could block JavaScript's engine indefinitely.
 */

import { UnlocatedTemplateError } from './errors.js';
import { parseRegexReplacement } from './module-re.js';
import { RegexEngineInputText, runRegex } from './regex-machine.js';
import { compileRegexCached, type RegexProgram } from './regex-program.js';
import { REGEX_FLAGS } from './regex-syntax.js';

/** Number of input characters that cost one step to prepare for matching. */
const CHARS_PER_STEP = 256;

/** Thrown when compiling a regular expression that is invalid or unsupported. */
export class InvalidPythonRegexError extends Error {}

/** Thrown when matching exceeds the step budget. */
export class RegexStepLimitError extends Error {}

/** A budget of interpreter steps, shared by the evaluations of one request or job. */
export class PythonInterpreterStepBudget {
  private spent = 0;

  /** Steps are also charged to the `parent` budget, if there is one. */
  constructor(
    readonly stepsMax: number,
    private readonly parent?: PythonInterpreterStepBudget,
  ) {}

  /** Number of steps remaining, also limited by the parent budget. */
  get left(): number {
    return Math.max(0, Math.min(this.stepsMax - this.spent, this.parent?.left ?? Number.POSITIVE_INFINITY));
  }

  step(count = 1): void {
    this.spent += count;
    this.parent?.step(count);
    if (this.spent > this.stepsMax)
      throw new RegexStepLimitError(`a regular expression takes too many steps (the limit is ${this.stepsMax})`);
  }
}

/** A regex match. `group` takes a name or number, and returns '' for a group that did not match. */
export interface RegexMatch {
  text: string;
  group(name: string): string;
}

export class StepLimitedRegex {
  private readonly program: RegexProgram;

  /**
   * Compiles a pattern. `ignoreCase` adds `re.IGNORECASE` to its inline flags.
   * @throws `InvalidPythonRegexError`
   */
  constructor(
    readonly source: string,
    { ignoreCase = false }: { ignoreCase?: boolean } = {},
  ) {
    try {
      this.program = compileRegexCached(source, ignoreCase ? REGEX_FLAGS.I : 0);
    } catch (error) {
      if (error instanceof UnlocatedTemplateError) throw new InvalidPythonRegexError(error.reason);
      throw error;
    }
  }

  get groupCount(): number {
    return this.program.groups;
  }

  /**
   * Parses a `Match.expand` template into literal strings and group numbers.
   * @throws `InvalidPythonRegexError`
   */
  replacement(template: string): (string | number)[] {
    try {
      return parseRegexReplacement(template, this.program);
    } catch (error) {
      if (error instanceof UnlocatedTemplateError) throw new InvalidPythonRegexError(error.reason);
      throw error;
    }
  }

  /**
   * Matches at the start of the text like `re.match`, and returns the named groups or undefined.
   * @throws `RegexStepLimitError`
   */
  match(text: string, effort: PythonInterpreterStepBudget): Record<string, string | undefined> | undefined {
    const input = new RegexEngineInputText(text);
    const slots = this.run(input, false, effort);
    if (slots === undefined) return undefined;
    const groups: Record<string, string | undefined> = Object.create(null) as Record<string, string | undefined>;
    for (const [name, index] of this.program.names) {
      const [from = -1, to = -1] = [slots[index * 2], slots[index * 2 + 1]];
      groups[name] = from < 0 || to < 0 ? undefined : input.slice(from, to);
    }
    return groups;
  }

  /**
   * Whether the pattern matches anywhere in the input.
   * @throws `RegexStepLimitError`
   */
  isIn(input: RegexEngineInputText, effort: PythonInterpreterStepBudget): boolean {
    return this.run(input, true, effort) !== undefined;
  }

  /**
   * Returns the first match in the input, like `re.search`.
   * @throws `RegexStepLimitError`
   */
  search(input: RegexEngineInputText, effort: PythonInterpreterStepBudget): RegexMatch | undefined {
    const slots = this.run(input, true, effort);
    if (slots === undefined) return undefined;
    const group = (index: number) => {
      const [from = -1, to = -1] = [slots[index * 2], slots[index * 2 + 1]];
      return from < 0 || to < 0 ? '' : input.slice(from, to);
    };
    return { text: group(0), group: (name) => group(this.program.names.get(name) ?? Number(name)) };
  }

  private run(input: RegexEngineInputText, search: boolean, effort: PythonInterpreterStepBudget): number[] | undefined {
    // Charge at least one step per call, or matching many short strings would be free.
    effort.step(1 + Math.floor(input.text.length / CHARS_PER_STEP));
    try {
      return runRegex(this.program, input, 0, search, {}, effort);
    } catch (error) {
      if (error instanceof UnlocatedTemplateError) throw new RegexStepLimitError(error.reason);
      throw error;
    }
  }
}
