import { describe, expect, it } from 'vitest';
import {
  decideResultHandling,
  type ResultHandlingInput,
  reportsMissingProgram,
} from '../../../../../node/jobs/volunteers/check-policy.js';

const PROVEN = { peer: 'pc', isProbed: true, hasPassed: true, isCheckOwed: false, jobs: 1 };
const PROBED = { ...PROVEN, hasPassed: false, jobs: 0 };
const NEW = { ...PROBED, isProbed: false };
const NONE = { probe: false, ofVolunteer: false, ofTool: false, ofBoth: false };
const DOUBTED = { agreements: 0, doubt: { part: 'table', differences: 0, strikes: 0, agreementsOwed: 0 } };
const usual: ResultHandlingInput = {
  volunteer: PROVEN,
  tool: { state: 'passed' },
  bundledResults: undefined,
  hasEmptyOutput: false,
  isSponsorBusy: false,
  isQuiet: false,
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
    ['check', "if it is the machine's first, of a tool that varies", { volunteer: NEW, tool: { state: 'varies' } }],
    [
      'accept',
      'if that tool cannot prove the machine',
      { volunteer: NEW, tool: { state: 'varies', machines: { pc: { agreements: 0 } } } },
    ],
    ['check', 'if another tool can', { volunteer: { ...NEW, jobs: 1 } }],
    ['hold', 'during the first check', { volunteer: NEW, running: { ...NONE, ofVolunteer: true } }],
    ['check', "if it is the tool's first", { tool: {} }],
    ['hold', "during the tool's first check", { tool: {}, running: { ...NONE, ofTool: true } }],
    ['check', "if it is the machine's first empty one of that tool", { hasEmptyOutput: true }],
    ['hold', 'during that check', { hasEmptyOutput: true, running: { ...NONE, ofBoth: true } }],
    ['check', 'if a check ended without a verdict', { volunteer: { ...PROVEN, isCheckOwed: true } }],
    [
      'accept',
      'during a routine check',
      { volunteer: { ...PROVEN, isCheckOwed: true }, running: { ...NONE, ofVolunteer: true } },
    ],
    [
      'hold',
      'while a difference is examined',
      { tool: { machines: { pc: DOUBTED } }, running: { ...NONE, ofBoth: true }, isSponsorBusy: true },
    ],
    ['hold', 'during a probe', { running: { ...NONE, probe: true } }],
    ['check', 'if another machine has differed', { tool: { state: 'passed', machines: { other: DOUBTED } } }],
    [
      'accept',
      "if the tool's first check finds no slot",
      { tool: {}, running: { ...NONE, ofTool: true }, isSponsorBusy: true },
    ],
    [
      'check',
      'even then if all are checked',
      { tool: {}, running: { ...NONE, ofTool: true }, isSponsorBusy: true, checkEvery: 1 },
    ],
    ['accept', "if it is a bundled tool's eighth", { tool: {}, bundledResults: 7 }],
    ['check', 'if it is its ninth', { tool: {}, bundledResults: 8 }],
    ['check', "if it is a probed machine's first", { volunteer: PROBED, isQuiet: true }],
    ['accept', 'if other checks are in its way', { volunteer: { ...PROBED, jobs: 2 } }],
    ['check', 'if it is the fourth', { volunteer: { ...PROBED, jobs: 3 } }],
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
