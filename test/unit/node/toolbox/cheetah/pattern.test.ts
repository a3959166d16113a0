import { describe, expect, it } from 'vitest';
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  RegexStepLimitError,
  StepLimitedRegex,
} from '../../../../../node/toolbox/cheetah/pattern.js';
import { RegexEngineInputText } from '../../../../../node/toolbox/cheetah/regex-machine.js';
import { compileRegex, compileRegexCached } from '../../../../../node/toolbox/cheetah/regex-program.js';
import { REGEX_FLAGS } from '../../../../../node/toolbox/cheetah/regex-syntax.js';

const match = (pattern: string, text: string, steps = 10_000) =>
  new StepLimitedRegex(pattern).match(text, new PythonInterpreterStepBudget(steps));
const found = (pattern: string, text: string, steps = 10_000) =>
  new StepLimitedRegex(pattern).isIn(new RegexEngineInputText(text), new PythonInterpreterStepBudget(steps));

describe('a step-limited regular expression', () => {
  it('matches at the start and returns its named groups', () => {
    expect({ ...match('(?P<name>a+)(?P<ext>b)?', 'aac') }).toEqual({ name: 'aa', ext: undefined });
    expect(match('a', 'ba')).toBeUndefined();
    expect({ ...match('(?i)(?P<x>É.)', 'é😀') }).toEqual({ x: 'é😀' });
    // The result has no prototype, so inherited properties cannot be mistaken for groups.
    expect(match('a', 'a')?.constructor).toBeUndefined();
  });

  it('is rejected if invalid or too long', () => {
    for (const pattern of ['(', '*a', '[b-a]', '(?P<a>x)(?P<a>y)', 'a'.repeat(20_001)]) {
      expect(() => new StepLimitedRegex(pattern)).toThrow(InvalidPythonRegexError);
    }
  });

  it.each(['^(\\w+,?)+$', '(a|aa)+$', '(.*)*x', '(?:a*)*b', '(?:a|a)*b'])('%s stops at the step limit', (pattern) => {
    expect(() => match(pattern, `${'a'.repeat(60)}!`)).toThrow(RegexStepLimitError);
  });

  it('charges the parent step budget, even for short strings', () => {
    const whole = new PythonInterpreterStepBudget(10);
    const pattern = new StepLimitedRegex('a');
    for (let i = 0; i < 10; i++) pattern.match('a', new PythonInterpreterStepBudget(5, whole));
    expect(whole.left).toBe(0);
    expect(new PythonInterpreterStepBudget(5, whole).left).toBe(0);
    expect(() => pattern.match('a', new PythonInterpreterStepBudget(5, whole))).toThrow(RegexStepLimitError);
  });
});

describe('a compiled pattern', () => {
  it('is cached by pattern and flags, and recompiled after eviction', () => {
    const first = compileRegexCached('a+', 0);
    expect(compileRegexCached('a+', 0)).toBe(first);
    expect(compileRegexCached('a+', REGEX_FLAGS.I)).not.toBe(first);
    for (let i = 0; i < 1000; i++) compileRegexCached(`${i}`, 0);
    expect(compileRegexCached('a+', 0)).not.toBe(first);
    expect(compileRegexCached('a+', 0).steps.map(({ op }) => op)).toEqual(first.steps.map(({ op }) => op));
  });

  it.each([
    ['long', (i: number) => `[${String(i).repeat(9_000)}]`],
    ['large', (i: number) => `(?:${i}){5000}`],
  ])('is evicted by many %s patterns', (_, pattern) => {
    const first = compileRegexCached('b+', 0);
    for (let i = 10; i < 65; i++) compileRegexCached(pattern(i), 0);
    expect(compileRegexCached('b+', 0)).not.toBe(first);
  });

  it('is also cached for patterns outside templates', () => {
    expect(Object.values(new StepLimitedRegex('x(?P<name>y)'))).toContain(compileRegexCached('x(?P<name>y)', 0));
    expect(Object.values(new StepLimitedRegex('xy', { ignoreCase: true }))).toContain(
      compileRegexCached('xy', REGEX_FLAGS.I),
    );
  });
});

describe('a character class', () => {
  it('matches the same whether its ranges are sorted, adjacent, overlapping or repeated', () => {
    for (const set of ['[a-cx-z]', '[z-zyxcba]', '[b-cx-za-b]', '[aabbccx-zx-y]', '[^\\W\\d_d-wA-Z]']) {
      const fits = [...'abcdwxyz`{AZ5_é'].filter((char) => match(set, char) !== undefined).join('');
      expect([set, fits]).toEqual([set, set.startsWith('[^') ? 'abcxyzé' : 'abcxyz']);
    }
  });

  it('with thousands of members costs no extra steps per character', () => {
    const members = Array.from({ length: 9000 }, (_, index) => String.fromCodePoint(0x4e00 + 2 * index)).join('');
    const [step] = compileRegex(`[${members}]`, 0).steps;
    if (step?.op !== 'set') throw new Error('not a set');
    const { test } = step;
    expect([test(0x4e00), test(0x4e01), test(0x4e00 + 17_998), test(0x4e00 + 18_000)]).toEqual([
      true,
      false,
      true,
      false,
    ]);
    expect(found(`[${members}]`, 'a'.repeat(100_000))).toBe(false);
  });
});

describe('a search skips positions where no match can start', () => {
  const firsts = (pattern: string) => {
    const { firsts: table } = compileRegex(pattern, 0).start;
    return table && [...table.entries()].flatMap(([code, may]) => (may ? [String.fromCharCode(code)] : [])).join('');
  };

  it.each<[pattern: string, begins: string | undefined]>([
    ['abc', 'a'],
    ['a|b(?:c|d)', 'ab'],
    ['a?b', 'ab'],
    ['a*b', 'ab'],
    ['a+b', 'a'],
    ['(x)?(y)', 'xy'],
    ['(?:ab){2,}', 'a'],
    ['^a', 'a'],
    ['\\ba', 'a'],
    ['(?=b)a', 'a'],
    ['(?>a*)b', 'ab'],
    ['(?>a+)b', 'a'],
    ['(?:a*)*b', 'ab'],
    ['(a)?(?(1)b|c)', 'abc'],
    ['[0-2]', '012'],
    ['a*', undefined],
    ['a|', undefined],
    ['(a?)\\1b', undefined],
    ['$', undefined],
  ])('%s', (pattern, begins) => {
    expect(firsts(pattern)).toBe(begins);
  });

  it.each<[pattern: string, text: string]>([
    ['a*b', 'xxaab'],
    ['.+b', 'x\nab'],
    ['(\\w+) b', 'aa aa b'],
    ['(\\w+) \\1$', 'ab b b'],
    ['(\\w*)x\\1y', 'abxby'],
    ['\\w+?:', 'a b:'],
    ['\\w++:', 'a b:'],
    ['a+(?<=xaa)b', 'aab xaab'],
    ['(?:a*)(?:b|c)', 'aaxaac'],
    ['é', 'aé'],
  ])('and still finds %s', (pattern, text) => {
    const javaScript = pattern.replace('\\w++', '\\w+');
    expect([found(pattern, text), new RegExp(javaScript).test(text)]).toEqual([true, true]);
  });

  it('a pattern that starts with a repetition scans a long line only once', () => {
    for (const pattern of ['.*error', '(.*)error', '[^:]+: error', '\\w+Error', '[\\s\\S]*error']) {
      expect(found(pattern, 'a'.repeat(100_000), 40_000)).toBe(false);
      expect(found(pattern, `${'a'.repeat(100_000)}Error: error`, 40_000)).toBe(true);
    }
  });
});
