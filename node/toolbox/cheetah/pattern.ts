/**
 * A regular expression that a wrapper or a user's tool has outside its templates, in Python's words: of a validator, a
 * filter, `<discover_datasets>`, `<stdio>`. It runs on the interpreter's own machine within a number of steps, because
 * JavaScript's engine holds its thread for as long as an evil pattern likes.
 */

import { Fault } from './errors.js';
import { replacementParts } from './module-re.js';
import { Input, runRegex } from './regex-machine.js';
import { type Program, programOf } from './regex-program.js';
import { FLAGS } from './regex-syntax.js';

/** Preparing this much text for a match costs one step. */
const CHARS_PER_STEP = 256;

/** Not a pattern, or one that this machine does not have: found when it is compiled. */
export class PatternRefused extends Error {}

/** It took more steps than there were. */
export class PatternExhausted extends Error {}

/** Steps that are used up together: of one request, one job. */
export class Effort {
  private spent = 0;

  /** `whole`: what this is a part of, and is counted in. */
  constructor(
    readonly stepsMax: number,
    private readonly whole?: Effort,
  ) {}

  /** What is left, for an evaluation that counts for itself and says with `step` what it took. */
  get left(): number {
    return Math.max(0, Math.min(this.stepsMax - this.spent, this.whole?.left ?? Number.POSITIVE_INFINITY));
  }

  step(count = 1): void {
    this.spent += count;
    this.whole?.step(count);
    if (this.spent > this.stepsMax)
      throw new PatternExhausted(`a regular expression takes too many steps (the limit is ${this.stepsMax})`);
  }

  /** @deprecated Kept for programs written against 0.1.0. It had no effect there either. */
  attribute(): undefined {}

  /** @deprecated Kept for programs written against 0.1.0. It had no effect there either. */
  size(): void {}

  /** @deprecated Kept for programs written against 0.1.0. It had no effect there either. */
  fits(): void {}
}

/** What a search found. `group`: by name or number; empty where there is none. */
export interface Found {
  text: string;
  group(name: string): string;
}

export class BoundedPattern {
  private readonly program: Program;

  /** Throws PatternRefused. `ignoreCase`: as `re.IGNORECASE` beside what the pattern says itself. */
  constructor(
    readonly source: string,
    { ignoreCase = false }: { ignoreCase?: boolean } = {},
  ) {
    try {
      this.program = programOf(source, ignoreCase ? FLAGS.I : 0);
    } catch (error) {
      if (error instanceof Fault) throw new PatternRefused(error.reason);
      throw error;
    }
  }

  get groupCount(): number {
    return this.program.groups;
  }

  /** A template for `Match.expand`, as literal texts and group numbers. Throws PatternRefused. */
  replacement(template: string): (string | number)[] {
    try {
      return replacementParts(template, this.program);
    } catch (error) {
      if (error instanceof Fault) throw new PatternRefused(error.reason);
      throw error;
    }
  }

  /** As `re.match`: from the beginning. Its named groups, or undefined. Throws PatternExhausted. */
  match(text: string, effort: Effort): Record<string, string | undefined> | undefined {
    const input = new Input(text);
    const slots = this.run(input, false, effort);
    if (slots === undefined) return undefined;
    const groups: Record<string, string | undefined> = Object.create(null) as Record<string, string | undefined>;
    for (const [name, index] of this.program.names) {
      const [from = -1, to = -1] = [slots[index * 2], slots[index * 2 + 1]];
      groups[name] = from < 0 || to < 0 ? undefined : input.slice(from, to);
    }
    return groups;
  }

  /** As `re.search`: anywhere. Throws PatternExhausted. */
  isIn(input: Input, effort: Effort): boolean {
    return this.run(input, true, effort) !== undefined;
  }

  /** As `re.search`: what was found first. Throws PatternExhausted. */
  search(input: Input, effort: Effort): Found | undefined {
    const slots = this.run(input, true, effort);
    if (slots === undefined) return undefined;
    const group = (index: number) => {
      const [from = -1, to = -1] = [slots[index * 2], slots[index * 2 + 1]];
      return from < 0 || to < 0 ? '' : input.slice(from, to);
    };
    return { text: group(0), group: (name) => group(this.program.names.get(name) ?? Number(name)) };
  }

  private run(input: Input, search: boolean, effort: Effort): number[] | undefined {
    // Short texts would cost nothing otherwise, and there may be many.
    effort.step(1 + Math.floor(input.text.length / CHARS_PER_STEP));
    try {
      return runRegex(this.program, input, 0, search, {}, effort);
    } catch (error) {
      if (error instanceof Fault) throw new PatternExhausted(error.reason);
      throw error;
    }
  }
}
