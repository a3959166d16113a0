import { describe, expect, it } from 'vitest';
import {
  decideResultHandling,
  judgeDifference,
  type ResultHandlingInput,
  reportsMissingProgram,
  updateToolRecord,
} from '../../../../../node/jobs/volunteers/check-policy.js';

const PROVEN = { hasPassed: true, isCheckOwed: false, checks: 1 };
const NEW = { hasPassed: false, isCheckOwed: false, checks: 0 };
const NONE = { ofVolunteer: false, ofTool: false, afterDifference: false };
const usual: ResultHandlingInput = {
  volunteer: PROVEN,
  tool: 'passed',
  isDoubtful: false,
  hasInputs: true,
  running: NONE,
  checkEvery: 20,
  draw: 0.5,
};

describe("a volunteer's result", () => {
  it.each<[string, string, Partial<ResultHandlingInput>]>([
    ['accept', 'usually', {}],
    ['check', 'one time in twenty', { draw: 0.049 }],
    ['accept', 'the other nineteen', { draw: 0.05 }],
    ['accept', 'if a routine check could not run', { draw: 0, hasInputs: false }],
    ['check', 'if all are checked', { checkEvery: 1, draw: 0.999 }],
    ['check', "if it is the machine's first", { volunteer: NEW }],
    ['check', "if it is the machine's first, of a tool that varies", { volunteer: NEW, tool: 'varies' }],
    ['accept', 'if that tool cannot prove the machine', { volunteer: { ...NEW, checks: 1 }, tool: 'varies' }],
    ['check', 'if another tool can', { volunteer: { ...NEW, checks: 1 } }],
    ['hold', 'during the first check', { volunteer: NEW, running: { ...NONE, ofVolunteer: true } }],
    ['check', "if it is the tool's first", { tool: undefined }],
    ['hold', "during the tool's first check", { tool: undefined, running: { ...NONE, ofTool: true } }],
    ['check', "if it is the machine's first empty one of that tool", { isDoubtful: true }],
    ['hold', 'during that check', { isDoubtful: true, running: { ...NONE, ofVolunteer: true } }],
    ['check', 'if a check ended without a verdict', { volunteer: { ...PROVEN, isCheckOwed: true } }],
    [
      'accept',
      'during a routine check',
      { volunteer: { ...PROVEN, isCheckOwed: true }, running: { ...NONE, ofVolunteer: true } },
    ],
    ['hold', 'while a difference is examined', { running: { ...NONE, ofVolunteer: true, afterDifference: true } }],
  ])('gets "%s" %s', (handling, _case, changed) => {
    expect(decideResultHandling({ ...usual, ...changed })).toBe(handling);
  });
});

it.each([
  ['/job/tool_script.sh: line 9: bc: command not found\n', true],
  ['warning\n/bin/sh: 1: bc: not found\n', true],
  ['chrM: not found\nindex: 3 contigs not found in the header\n', false],
])('a missing program is recognised in %j: %s', (stderr, isMissing) => {
  expect(reportsMissingProgram(stderr)).toBe(isMissing);
});

describe('a difference', () => {
  const compared = (same: string[], different: string[]) => ({ same, different });
  const judge = (theirs: [string[], string[]], own: [string[], string[]]) =>
    judgeDifference({ withFirst: compared(...theirs), withSecond: compared(...theirs), betweenOwn: compared(...own) });

  it("is the volunteer's fault if the node's runs agree", () => {
    expect(judge([[], ['presence']], [['table'], []])).toEqual({ is: 'failed', part: 'presence' });
  });

  it('is not hidden by another output that varies', () => {
    expect(judge([[], ['log', 'table']], [['table'], ['log']])).toEqual({ is: 'failed', part: 'table' });
  });

  it('is no fault where the tool varies, also in the names of its files', () => {
    expect(judge([['table'], ['log']], [['table'], ['log']])).toEqual({ is: 'inconclusive', isPartlyConfirmed: true });
    expect(judge([[], ['x1', 'x2']], [[], ['x2', 'x3']])).toEqual({ is: 'inconclusive', isPartlyConfirmed: false });
  });

  it('is blamed on the tool if another machine has just failed it, unless this one was already excused', () => {
    const tool = { state: 'passed', failure: { peer: 'first', at: 0 } } as const;
    const blame = (machine: object) => {
      const { tool: next, isExcused } = updateToolRecord(
        tool,
        { is: 'failed', part: 'table' },
        { peer: 'second', wasExcused: false, now: 1000, ...machine },
      );
      return [next.state, isExcused];
    };
    expect(blame({})).toEqual(['unfit', true]);
    for (const machine of [{ peer: 'first' }, { wasExcused: true }, { now: 8 * 24 * 3_600_000 }])
      expect(blame(machine)).toEqual(['passed', false]);
  });
});
