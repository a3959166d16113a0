import { describe, expect, it } from 'vitest';
import {
  addFinding,
  type CheckedToolRecord,
  type CheckFinding,
  countFaults,
  isBarred,
  listStableDifferences,
  listUnexplainedParts,
} from '../../../../../node/jobs/volunteers/verdicts.js';

describe('a difference', () => {
  const compared = (same: string[], different: string[]) => ({ same, different });
  const judge = (theirs: [string[], string[]], own: [string[], string[]]) =>
    listStableDifferences({
      withFirst: compared(...theirs),
      withSecond: compared(...theirs),
      betweenOwn: compared(...own),
    });

  it("counts if the node's runs agree", () => {
    expect(judge([[], ['presence']], [['table'], []])).toEqual(['presence']);
  });

  it('is not hidden by another output that varies', () => {
    expect(judge([[], ['log', 'table']], [['table'], ['log']])).toEqual(['table']);
  });

  it('is no fault where the tool varies, also in the names of its files', () => {
    expect(judge([['table'], ['log']], [['table'], ['log']])).toEqual([]);
    expect(judge([[], ['x1', 'x2']], [[], ['x2', 'x3']])).toEqual([]);
  });
});

describe('machine a', () => {
  const FINDINGS: Record<string, CheckFinding> = {
    '+': { is: 'explained', isConfirmed: true, varyingParts: [] },
    '-': { is: 'strike', part: 'table' },
    '?': { is: 'difference', part: 'table' },
    '~': { is: 'explained', isConfirmed: false, varyingParts: ['table'] },
  };
  /** Each word is a machine and a finding. */
  const replay = (checks: string) =>
    checks
      .split(' ')
      .reduce<CheckedToolRecord>(
        (tool, [peer = '', sign = '']) => addFinding(tool, peer, FINDINGS[sign] as CheckFinding),
        {},
      );

  it.each([
    ['is at fault if another gets the tool right', 'b+ b+ a- a- a-', 3, true, 'passed'],
    ['is at fault if that shows later', 'a- a- a- b+ c+', 3, true, 'passed'],
    ['only loses the tool if it is its own witness', 'a+ a+ a- a- a-', 0, true, 'passed'],
    ['only loses the tool after a single agreement elsewhere', 'b+ a- a- a-', 0, true, 'passed'],
    ['is not blamed for differences that do not recur', 'b+ b+ a? a? a?', 0, false, 'passed'],
    ['is at fault if every fifth result differs once', `b+ b+${' a+ a+ a+ a+ a?'.repeat(8)}`, 3, true, 'passed'],
    ['is cleared by ten agreements', `b+ b+${`${' a+'.repeat(10)} a?`.repeat(8)}`, 0, false, 'passed'],
    ['makes up for a difference with an agreement', 'b+ b+ a- a- a+ a-', 2, false, 'passed'],
    ['is not blamed if as many others differ as agree', 'b+ b+ c- a- a- a-', 0, true, 'passed'],
    ['gets the tool back when that turns out to vary', 'a- a- a- b~', 0, false, 'varies'],
    ['keeps the tool at nodes if a second one differs too', 'a- a- a- b- b- b-', 0, true, 'unfit'],
  ])('%s', (_case, checks, ...expected) => {
    const tool = replay(checks);
    expect([countFaults(tool, 'a'), isBarred(tool, 'a'), tool.state]).toEqual(expected);
  });
});

describe('a tool that has varied with one option', () => {
  const varied = addFinding({}, 'a', { is: 'explained', isConfirmed: false, varyingParts: ['out'], options: 'random' });
  const strike = (...all: string[]) =>
    all.reduce((tool, options) => addFinding(tool, 'a', { is: 'strike', part: 'out', options }), varied);

  it('excuses only jobs with that option', () => {
    expect(listUnexplainedParts(varied, ['out'], 'random')).toEqual([]);
    expect(listUnexplainedParts(varied, ['out'], 'plain')).toEqual(['out']);
    expect(isBarred(strike('plain', 'plain', 'plain'), 'a')).toBe(true);
  });

  it('does not add up the strikes of jobs with different options', () => {
    expect(isBarred(strike('one', 'two', 'three'), 'a')).toBe(false);
  });
});
