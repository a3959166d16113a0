/**
 * The state of one template rendering: its variables, output and limits. A template can reach nothing else. Steps,
 * allocations and output are all metered.
 */
import { interpreterLimitError } from './errors.js';
import { findAttribute } from './names.js';
import { CheetahTemplateScratchSpace } from './scratch.js';
import type { PyCallable, PyValue, TemplateEvaluationMeter, TemplateFileAccess } from './values.js';

export type TemplateVariables = ReadonlyMap<string, PyValue>;

export interface CheetahInterpreterLimits {
  stepsMax: number;
  outputCharsMax: number;
  /** Maximum number of characters in one string, or items in one list. */
  valueUnitsMax: number;
  /** Maximum total weighted size of the values created during one rendering, all of which may still be in memory. */
  builtUnitsMax: number;
  /** Maximum depth of nested function calls. */
  callDepthMax: number;
}

const NO_FILES: TemplateFileAccess = { exists: () => false, isFile: () => false, isFolder: () => false };

/** A size-limited output buffer for a template or one of its functions. */
export class TemplateOutputBuffer {
  private readonly parts: string[] = [];
  private length = 0;

  constructor(private readonly charsMax: number) {}

  write(text: string): void {
    this.length += text.length;
    if (this.length > this.charsMax) throw interpreterLimitError(`more than ${this.charsMax} characters of output`);
    this.parts.push(text);
  }

  text(): string {
    return this.parts.join('');
  }
}

/** The variables of a function, a comprehension or the template itself. */
export interface CheetahVariableFrame {
  readonly machine: CheetahInterpreterState;
  readonly locals: Map<string, PyValue>;
  /** The enclosing frame, whose variables are also in scope. */
  readonly parent: CheetahVariableFrame | undefined;
  readonly out: TemplateOutputBuffer;
  returned: PyValue;
}

export interface CheetahInterpreterOptions {
  limits: CheetahInterpreterLimits;
  python: 2 | 3;
  files?: TemplateFileAccess | undefined;
  scratch?: CheetahTemplateScratchSpace | undefined;
  /** Whether names without `$` can refer to tool parameters, as in output filters but not in templates. */
  bareNames: boolean;
  includes?: readonly string[] | undefined;
  /** A step budget shared by several renderings. */
  effort?: CheetahEvaluationStepBudget | undefined;
}

export interface CheetahEvaluationStepBudget {
  readonly left: number;
  step(count: number): void;
}

export class CheetahInterpreterState implements TemplateEvaluationMeter {
  readonly python: 2 | 3;
  readonly files: TemplateFileAccess;
  readonly scratch: CheetahTemplateScratchSpace;
  readonly bareNames: boolean;
  readonly includes: readonly string[];
  /** Source offset of the most recently executed node, used to locate errors. */
  at = 0;
  /** Variables assigned with `#set global`. */
  readonly globals = new Map<string, PyValue>();
  /** The template's functions. */
  functions = new Map<string, PyCallable>();
  /** The template's imports, by bound name. */
  modules = new Map<string, PyValue>();
  /** The exceptions that are being handled, innermost last: what a bare `#raise` raises. */
  readonly handling: Error[] = [];
  private readonly limits: CheetahInterpreterLimits;
  private steps = 0;
  private built = 0;
  private calls = 0;
  private readonly effort: CheetahEvaluationStepBudget | undefined;

  constructor(
    readonly names: TemplateVariables,
    options: CheetahInterpreterOptions,
  ) {
    this.limits = options.limits;
    this.python = options.python;
    this.files = options.files ?? NO_FILES;
    this.scratch = options.scratch ?? new CheetahTemplateScratchSpace();
    this.bareNames = options.bareNames;
    this.includes = options.includes ?? [];
    this.effort = options.effort;
  }

  /** Resets the step and allocation counters, so that the next evaluation gets the full limits. */
  resetCounts(): void {
    this.steps = 0;
    this.built = 0;
  }

  step(count = 1): void {
    this.steps += count;
    if (this.steps > this.limits.stepsMax) throw interpreterLimitError(`more than ${this.limits.stepsMax} steps`);
    if (this.effort === undefined) return;
    if (this.effort.left < count) throw interpreterLimitError('the step limit for this request was exceeded');
    this.effort.step(count);
  }

  size(units: number, weight = 1): void {
    this.fits(units);
    this.built += units * weight;
    if (this.built > this.limits.builtUnitsMax) {
      throw interpreterLimitError(`values that together have more than ${this.limits.builtUnitsMax} items`);
    }
    this.step(Math.ceil(units / 100));
  }

  fits(units: number): void {
    if (units > this.limits.valueUnitsMax) {
      throw interpreterLimitError(`a value of more than ${this.limits.valueUnitsMax} characters or items`);
    }
  }

  attribute(value: PyValue, name: string): PyValue | undefined {
    return findAttribute(value, name, this);
  }

  enter(): void {
    if (++this.calls > this.limits.callDepthMax) {
      throw interpreterLimitError(`more than ${this.limits.callDepthMax} nested function calls`);
    }
  }

  leave(): void {
    this.calls--;
  }

  output(): TemplateOutputBuffer {
    return new TemplateOutputBuffer(this.limits.outputCharsMax);
  }

  frame(parent?: CheetahVariableFrame): CheetahVariableFrame {
    return { machine: this, locals: new Map(), parent, out: parent?.out ?? this.output(), returned: null };
  }
}
