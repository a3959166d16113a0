/**
 * A backtracking regex engine with an explicit stack. It charges steps to the template's budget, so catastrophic
 * patterns are stopped; JavaScript's own engine cannot be interrupted.
 */

import { interpreterLimitError } from './errors.js';
import { unmarkText } from './file-text.js';
import type { RegexInstruction, RegexProgram } from './regex-program.js';
import { isAsciiWord, isWordCodePoint, toLowerCodePoint } from './regex-syntax.js';
import type { TemplateEvaluationMeter } from './values.js';

const STACK_MAX = 400_000;
/** Number of regex instructions that cost one interpreter step. */
const CHUNK = 16;

export interface RegexMatchMode {
  /** Whether the match must extend to the end of the text. */
  full?: boolean;
  /** Whether to reject an empty match at the start position. Set after a previous empty match. */
  advance?: boolean;
}

const BRANCH = 0;
const RESTORE = 1;
const SHORTER = 2;
const LONGER = 3;

export class RegexEngineInputText {
  readonly codes: Uint32Array;
  /** The text's characters, if some of them are surrogate pairs. */
  private readonly wide: string[] | undefined;

  constructor(readonly text: string) {
    const plain = unmarkText(text);
    this.wide = /[\ud800-\udfff]/.test(text) ? Array.from(text) : undefined;
    if (this.wide) this.codes = Uint32Array.from(plain, (char) => char.codePointAt(0) ?? 0);
    else {
      this.codes = new Uint32Array(text.length);
      for (let i = 0; i < text.length; i++) this.codes[i] = plain.charCodeAt(i);
    }
  }

  slice(from: number, to: number): string {
    return this.wide ? this.wide.slice(from, to).join('') : this.text.slice(from, to);
  }
}

/** Matches at `start` and, if `search` is set, at later positions. Returns the start and end offsets of the groups. */
export function runRegex(
  program: RegexProgram,
  input: RegexEngineInputText,
  start: number,
  search: boolean,
  mode: RegexMatchMode,
  meter: Pick<TemplateEvaluationMeter, 'step'>,
): number[] | undefined {
  const runner = new Runner(input, meter, mode.full ?? false);
  const last = search ? input.codes.length : start;
  const { codes } = input;
  const { firsts, runs } = program.start;
  for (let at = start; at <= last; at++) {
    const code = codes[at];
    if (firsts && (code === undefined || (code < 128 && firsts[code] === 0))) {
      runner.count();
      continue;
    }
    runner.countCopy(program.slots);
    const slots = new Array<number>(program.slots).fill(-1);
    const banned = mode.advance && at === start ? at : -1;
    const end = runner.run(program.steps, at, slots, banned);
    if (end < 0) {
      if (runs && banned < 0) for (; at < last && runs(codes[at] ?? 0); at++) runner.count();
      continue;
    }
    slots[0] = at;
    slots[1] = end;
    return slots;
  }
  return undefined;
}

class Runner {
  private instructions = 0;

  constructor(
    private readonly input: RegexEngineInputText,
    private readonly meter: Pick<TemplateEvaluationMeter, 'step'>,
    private readonly full: boolean,
  ) {}

  count(): void {
    if (++this.instructions % CHUNK === 0) this.meter.step();
  }

  /** Charges steps for copying capture slots, of which a pattern can have many. */
  countCopy(slots: number): void {
    if (slots >= CHUNK) this.meter.step(Math.floor(slots / CHUNK));
  }

  /**
   * Returns the end offset of the match, or -1. The match may not end at `banned`. A subprogram (`part`) may end
   * anywhere.
   */
  run(steps: readonly RegexInstruction[], start: number, slots: number[], banned: number, part = false): number {
    const { codes } = this.input;
    const stack: number[] = [];
    let pc = 0;
    let at = start;
    while (true) {
      this.count();
      const step = steps[pc] as RegexInstruction;
      let ok = true;
      switch (step.op) {
        case 'set':
          ok = at < codes.length && step.test(codes[at] as number);
          if (ok) {
            at++;
            pc++;
          }
          break;
        case 'run': {
          const most = Math.min(step.most, codes.length - at);
          let length = 0;
          const want = step.lazy ? Math.min(step.least, most) : most;
          while (length < want && step.test(codes[at + length] as number)) {
            length++;
            this.count();
          }
          ok = length >= step.least;
          if (!ok) break;
          pc++;
          if (step.lazy) {
            if (length < most) stack.push(LONGER, pc - 1, at + length, at + most);
          } else if (!step.possessive && length > step.least) stack.push(SHORTER, pc, at + step.least, at + length);
          at += length;
          break;
        }
        case 'split':
          stack.push(BRANCH, step.second, at, 0);
          pc = step.first;
          break;
        case 'jump':
          pc = step.to;
          break;
        case 'save':
          stack.push(RESTORE, step.slot, slots[step.slot] ?? -1, 0);
          slots[step.slot] = at;
          pc++;
          break;
        case 'moved':
          ok = slots[step.slot] !== at;
          // After an iteration that matched nothing, exit the loop and continue with the rest of the pattern.
          if (!ok) {
            ok = true;
            pc += 2;
          } else pc++;
          break;
        case 'anchor':
          ok = this.matchesAnchor(step.at, step.ascii, at);
          pc++;
          break;
        case 'look': {
          this.countCopy(slots.length);
          const from = at - step.back;
          const before = [...slots];
          const end = from < 0 ? -1 : this.run(step.program, from, slots, -1, true);
          const found = end >= 0 && (step.back === 0 || end === at);
          ok = found !== step.negative;
          if (ok && found) this.pushCaptureUndo(before, slots, stack);
          else slots.splice(0, slots.length, ...before);
          pc++;
          break;
        }
        case 'atomic': {
          this.countCopy(slots.length);
          const before = [...slots];
          const end = this.run(step.program, at, slots, -1, true);
          ok = end >= 0;
          if (ok) {
            this.pushCaptureUndo(before, slots, stack);
            at = end;
          } else slots.splice(0, slots.length, ...before);
          pc++;
          break;
        }
        case 'back': {
          const length = this.matchBackreference(
            slots[step.index * 2] ?? -1,
            slots[step.index * 2 + 1] ?? -1,
            at,
            step.fold,
          );
          ok = length >= 0;
          at += Math.max(0, length);
          pc++;
          break;
        }
        case 'condition':
          pc = (slots[step.index * 2 + 1] ?? -1) >= 0 ? pc + 1 : step.otherwise;
          break;
        case 'match':
          if (part || ((!this.full || at === codes.length) && at !== banned)) return at;
          ok = false;
      }
      if (stack.length > STACK_MAX) throw interpreterLimitError('a regular expression needs too much backtracking');
      if (ok) continue;
      const back = this.backtrack(stack, slots, steps);
      if (back === undefined) return -1;
      [pc, at] = back;
    }
  }

  /** Pushes undo entries for a subprogram's captures, so that backtracking restores them. */
  private pushCaptureUndo(before: readonly number[], slots: readonly number[], stack: number[]): void {
    for (const [slot, old] of before.entries()) if (slots[slot] !== old) stack.push(RESTORE, slot, old, 0);
  }

  private backtrack(
    stack: number[],
    slots: number[],
    steps: readonly RegexInstruction[],
  ): [pc: number, at: number] | undefined {
    while (stack.length > 0) {
      const d = stack.pop() as number;
      const c = stack.pop() as number;
      const b = stack.pop() as number;
      const kind = stack.pop() as number;
      if (kind === BRANCH) return [b, c];
      if (kind === RESTORE) slots[b] = c;
      else if (kind === SHORTER) {
        if (d - 1 > c) stack.push(SHORTER, b, c, d - 1);
        return [b, d - 1];
      } else {
        const step = steps[b];
        if (step?.op !== 'run' || !step.test(this.input.codes[c] ?? 0)) continue;
        if (c + 1 < d) stack.push(LONGER, b, c + 1, d);
        return [b + 1, c + 1];
      }
    }
    return undefined;
  }

  private matchesAnchor(kind: Extract<RegexInstruction, { op: 'anchor' }>['at'], ascii: boolean, at: number): boolean {
    const { codes } = this.input;
    const test = ascii ? isAsciiWord : isWordCodePoint;
    switch (kind) {
      case 'start':
        return at === 0;
      case 'end':
        return at === codes.length;
      case 'final':
        return at === codes.length || (at === codes.length - 1 && codes[at] === 10);
      case 'line-start':
        return at === 0 || codes[at - 1] === 10;
      case 'line-end':
        return at === codes.length || codes[at] === 10;
      default: {
        const before = at > 0 && test(codes[at - 1] as number);
        const after = at < codes.length && test(codes[at] as number);
        return (before !== after) === (kind === 'word');
      }
    }
  }

  /** Matches a backreference at `at`. Returns its length, or -1 if it does not match. */
  private matchBackreference(from: number, to: number, at: number, fold: boolean): number {
    if (from < 0 || to < 0) return -1;
    const { codes } = this.input;
    for (let i = 0; i < to - from; i++) {
      this.count();
      const [one, other] = [codes[from + i], codes[at + i]];
      if (one === undefined || other === undefined) return -1;
      if (one !== other && !(fold && toLowerCodePoint(one) === toLowerCodePoint(other))) return -1;
    }
    return to - from;
  }
}
