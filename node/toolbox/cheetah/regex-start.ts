/**
 * Analyses the start of a regex, so that a search can skip positions where it cannot match. Otherwise a search through
 * megabytes of tool output would try every character, and `.*error` would be quadratic per line.
 */
import type { RegexInstruction } from './regex-program.js';
import type { CodePointTest } from './regex-syntax.js';

export interface RegexStartHints {
  /**
   * 1 for each ASCII code that can start a match; non-ASCII characters always can. Undefined if a match can be empty.
   */
  firsts: Uint8Array | undefined;
  /**
   * The character set of an unbounded repeat at the start of the regex, as in `.*error`. If matching fails at the start
   * of a sequence of these characters, it fails throughout, so the search skips the sequence.
   */
  runs: CodePointTest | undefined;
}

export function analyzeRegexStart(steps: readonly RegexInstruction[]): RegexStartHints {
  const firsts = new Uint8Array(128);
  const mayBeEmpty = collect(steps, firsts);
  return { firsts: mayBeEmpty ? undefined : firsts, runs: leadingRun(steps) };
}

/** Marks the characters that can start a match in `firsts`. Returns true if a match might be empty. */
function collect(steps: readonly RegexInstruction[], firsts: Uint8Array): boolean {
  const seen = new Set<number>();
  const waiting = [0];
  let empty = false;
  const add = (test: CodePointTest) => {
    for (let code = 0; code < firsts.length; code++) if (test(code)) firsts[code] = 1;
  };
  for (let pc = waiting.pop(); pc !== undefined; pc = waiting.pop()) {
    if (seen.has(pc)) continue;
    seen.add(pc);
    const step = steps[pc];
    switch (step?.op) {
      case 'set':
        add(step.test);
        break;
      case 'run':
        add(step.test);
        if (step.least === 0) waiting.push(pc + 1);
        break;
      case 'split':
        waiting.push(step.first, step.second);
        break;
      case 'jump':
        waiting.push(step.to);
        break;
      case 'moved':
        // An empty loop iteration skips the jump instruction that follows.
        waiting.push(pc + 1, pc + 2);
        break;
      case 'save':
      case 'anchor':
      case 'look':
        waiting.push(pc + 1);
        break;
      case 'atomic':
        if (collect(step.program, firsts)) waiting.push(pc + 1);
        break;
      case 'condition':
        waiting.push(pc + 1, step.otherwise);
        break;
      default:
        empty = true;
    }
  }
  return empty;
}

function leadingRun(steps: readonly RegexInstruction[]): CodePointTest | undefined {
  const first = steps.find(({ op }) => op !== 'save');
  if (first?.op !== 'run' || first.most !== Number.POSITIVE_INFINITY || dependsOnCaptures(steps)) return undefined;
  return first.test;
}

/** Whether the program has backreferences or group conditions, whose result depends on where the match began. */
function dependsOnCaptures(steps: readonly RegexInstruction[]): boolean {
  return steps.some(
    (step) =>
      step.op === 'back' ||
      step.op === 'condition' ||
      ((step.op === 'look' || step.op === 'atomic') && dependsOnCaptures(step.program)),
  );
}
