/** Compiles a regular expression's syntax tree into instructions for regex-machine.ts. */
import { interpreterLimitError } from './errors.js';
import { analyzeRegexStart, type RegexStartHints } from './regex-start.js';
import { type CodePointTest, createPythonRegexError, parseRegex, type RegexNode } from './regex-syntax.js';

export type RegexInstruction =
  | { op: 'set'; test: CodePointTest }
  /** Repeats a single character set: a fast path for the most common loop. */
  | { op: 'run'; test: CodePointTest; least: number; most: number; lazy: boolean; possessive: boolean }
  | { op: 'split'; first: number; second: number }
  | { op: 'jump'; to: number }
  | { op: 'save'; slot: number }
  /** Regex instruction that exits a loop unless the text position has advanced since it was saved in `slot`. */
  | { op: 'moved'; slot: number }
  | { op: 'anchor'; at: Extract<RegexNode, { kind: 'anchor' }>['at']; ascii: boolean }
  | { op: 'look'; program: RegexInstruction[]; negative: boolean; back: number }
  | { op: 'atomic'; program: RegexInstruction[] }
  | { op: 'back'; index: number; fold: boolean }
  | { op: 'condition'; index: number; otherwise: number }
  | { op: 'match' };

export interface RegexProgram {
  pattern: string;
  flags: number;
  steps: RegexInstruction[];
  groups: number;
  /** Number of slots for capture offsets and loop positions. */
  slots: number;
  names: ReadonlyMap<string, number>;
  start: RegexStartHints;
  /** Approximate memory cost: pattern characters plus instructions. */
  weight: number;
}

const STEPS_MAX = 20_000;
const VISITS_PER_STEP = 10;
const PATTERN_CHARS_MAX = 20_000;
const CACHED_MAX = 300;
/** Maximum total weight of the cached regex programs. */
const CACHED_WEIGHT_MAX = 500_000;

const cached = new Map<string, RegexProgram>();
let cachedWeight = 0;

/** Compiles a pattern, with caching: wrappers use the same patterns for every job. */
export function compileRegexCached(pattern: string, flags: number): RegexProgram {
  if (pattern.length > PATTERN_CHARS_MAX) {
    throw createPythonRegexError(`the pattern is longer than ${PATTERN_CHARS_MAX} characters`);
  }
  const key = `${flags}:${pattern}`;
  const existing = cached.get(key);
  if (existing) return existing;
  const compiled = compileRegex(pattern, flags);
  if (cached.size >= CACHED_MAX || cachedWeight + compiled.weight > CACHED_WEIGHT_MAX) {
    cached.clear();
    cachedWeight = 0;
  }
  cached.set(key, compiled);
  cachedWeight += compiled.weight;
  return compiled;
}

export function compileRegex(pattern: string, flags: number): RegexProgram {
  const syntax = parseRegex(pattern, flags);
  const writer = new Writer((syntax.groups + 1) * 2);
  const steps = writer.program(syntax.root);
  const { flags: all, groups, names } = syntax;
  const weight = pattern.length + Math.max(writer.written, Math.floor(writer.visited / VISITS_PER_STEP));
  return { pattern, flags: all, steps, groups, slots: writer.slots, names, start: analyzeRegexStart(steps), weight };
}

class Writer {
  written = 0;
  visited = 0;

  constructor(public slots: number) {}

  program(node: RegexNode): RegexInstruction[] {
    const steps: RegexInstruction[] = [];
    this.write(node, steps);
    this.push(steps, { op: 'match' });
    return steps;
  }

  private push(steps: RegexInstruction[], step: RegexInstruction): number {
    if (++this.written > STEPS_MAX) throw interpreterLimitError('a regular expression that is too large');
    return steps.push(step) - 1;
  }

  private write(node: RegexNode, steps: RegexInstruction[]): void {
    // Limit visits to regex syntax nodes as well as emitted instructions, because a repeated empty group emits none.
    if (++this.visited > VISITS_PER_STEP * STEPS_MAX)
      throw interpreterLimitError('a regular expression that is too large');
    switch (node.kind) {
      case 'set':
        this.push(steps, { op: 'set', test: node.test });
        return;
      case 'sequence':
        for (const item of node.items) this.write(item, steps);
        return;
      case 'choice':
        this.choice(node.items, steps);
        return;
      case 'group':
        this.push(steps, { op: 'save', slot: node.index * 2 });
        this.write(node.body, steps);
        this.push(steps, { op: 'save', slot: node.index * 2 + 1 });
        return;
      case 'repeat':
        this.repeat(node, steps);
        return;
      case 'anchor':
        this.push(steps, { op: 'anchor', at: node.at, ascii: node.ascii });
        return;
      case 'look': {
        const back = node.behind ? widthOf(node.body) : 0;
        if (back === undefined) throw createPythonRegexError('look-behind requires fixed-width pattern');
        this.push(steps, { op: 'look', program: this.program(node.body), negative: node.negative, back });
        return;
      }
      case 'atomic':
        this.push(steps, { op: 'atomic', program: this.program(node.body) });
        return;
      case 'back':
        this.push(steps, { op: 'back', index: node.index, fold: node.fold });
        return;
      case 'condition': {
        const condition: RegexInstruction = { op: 'condition', index: node.index, otherwise: 0 };
        this.push(steps, condition);
        this.write(node.yes, steps);
        const jump: RegexInstruction = { op: 'jump', to: 0 };
        this.push(steps, jump);
        condition.otherwise = steps.length;
        this.write(node.no, steps);
        jump.to = steps.length;
      }
    }
  }

  private choice(items: readonly RegexNode[], steps: RegexInstruction[]): void {
    const jumps: { op: 'jump'; to: number }[] = [];
    for (const [index, item] of items.entries()) {
      if (index === items.length - 1) {
        this.write(item, steps);
        continue;
      }
      const split = { op: 'split' as const, first: steps.length + 1, second: 0 };
      this.push(steps, split);
      this.write(item, steps);
      const jump = { op: 'jump' as const, to: 0 };
      this.push(steps, jump);
      jumps.push(jump);
      split.second = steps.length;
    }
    for (const jump of jumps) jump.to = steps.length;
  }

  private repeat(node: Extract<RegexNode, { kind: 'repeat' }>, steps: RegexInstruction[]): void {
    const { body, least, most, mode } = node;
    if (body.kind === 'set') {
      this.push(steps, {
        op: 'run',
        test: body.test,
        least,
        most,
        lazy: mode === 'lazy',
        possessive: mode === 'possessive',
      });
      return;
    }
    if (mode === 'possessive') {
      this.push(steps, { op: 'atomic', program: this.program({ ...node, mode: 'greedy' }) });
      return;
    }
    for (let i = 0; i < least; i++) this.write(body, steps);
    const lazy = mode === 'lazy';
    const split = () => {
      const step = { op: 'split' as const, first: 0, second: 0 };
      this.push(steps, step);
      return step;
    };
    const aim = (step: { first: number; second: number }, into: number, out: number) => {
      step.first = lazy ? out : into;
      step.second = lazy ? into : out;
    };
    if (most === Number.POSITIVE_INFINITY) {
      const slot = this.slots++;
      const start = steps.length;
      const step = split();
      const into = this.push(steps, { op: 'save', slot });
      this.write(body, steps);
      this.push(steps, { op: 'moved', slot });
      this.push(steps, { op: 'jump', to: start });
      aim(step, into, steps.length);
      return;
    }
    const splits: { step: { first: number; second: number }; into: number }[] = [];
    for (let i = least; i < most; i++) {
      const step = split();
      splits.push({ step, into: steps.length });
      this.write(body, steps);
    }
    for (const { step, into } of splits) aim(step, into, steps.length);
  }
}

/** Returns the number of characters that a pattern matches, or undefined if that varies. */
function widthOf(node: RegexNode): number | undefined {
  switch (node.kind) {
    case 'set':
      return 1;
    case 'sequence':
      return node.items.reduce<number | undefined>((sum, item) => {
        const width = widthOf(item);
        return sum === undefined || width === undefined ? undefined : sum + width;
      }, 0);
    case 'choice': {
      const [first, ...rest] = node.items.map(widthOf);
      return rest.every((width) => width === first) ? first : undefined;
    }
    case 'group':
    case 'atomic':
      return widthOf(node.body);
    case 'repeat': {
      const width = widthOf(node.body);
      return node.least === node.most && width !== undefined ? width * node.least : undefined;
    }
    case 'anchor':
    case 'look':
      return 0;
    default:
      return undefined;
  }
}
