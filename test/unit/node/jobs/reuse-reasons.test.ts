/** Each difference between two runs has its own reason, and the manual explains every code. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { computeInputsDigest } from '../../../../node/data/datasets/same-inputs.js';
import type { JobInAccount, WantedResult } from '../../../../node/jobs/reuse/equal-runs.js';
import { findDifference } from '../../../../node/jobs/reuse/originals.js';
import { OBSTACLE_CODES } from '../../../../node/jobs/rules/reuse-obstacles.js';
import { parseReuseReason, REUSE_REASON_CODES } from '../../../../node/jobs/rules/reuse-reasons.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const view = { get: () => undefined, madeBy: () => [] } as unknown as AccountView;
const fingerprint = { data: 'd', programs: 'p', command: 'c' };

interface Change {
  job?: object;
  outcome?: object;
  digests?: object;
  wanted?: object;
}

function judge(change: Change): string | null | undefined {
  const common = { id: 'job', toolVersion: '1', params: {}, inputs: {}, outputs: {} };
  const digests = { tool: 't', inputs: computeInputsDigest(view, {}), fingerprint, ...change.digests };
  const job = { ...common, attempts: { 1: {} }, outcome: { state: 'ok', digests, ...change.outcome }, ...change.job };
  const wanted = { view, job: common, toolDigest: 't', fingerprint, ...change.wanted };
  const reason = findDifference({ view, job } as unknown as JobInAccount, wanted as unknown as WantedResult);
  return reason && parseReuseReason(`Its job ${reason}.`).code;
}

const other = (part: object): Change => ({ digests: { fingerprint: { ...fingerprint, ...part } } });

it.each<[string | undefined, Change]>([
  [undefined, {}],
  ['not-run', { job: { copiedFrom: 'earlier' } }],
  ['not-run', { job: { attempts: {} } }],
  ['unchecked', { outcome: { metrics: { volunteer_check: 'unchecked' } } }],
  ['conflict', { job: { outcomeRivals: [{}] } }],
  ['unrecorded', { digests: { fingerprint: undefined } }],
  ['edited-input', { digests: { inputs: 'before' } }],
  ['edited-output', { wanted: { job: { toolVersion: '1', outputs: { out: 'own' } } } }],
  ['other-version', { job: { toolVersion: '2' } }],
  ['other-tool', { digests: { tool: 'older' } }],
  ['other-data', other({ data: 'x' })],
  ['other-reference', other({ references: 'x' })],
  ['other-programs', other({ programs: 'x' })],
  ['other-command', other({ command: 'x' })],
  ['other-cores', other({ cores: 2 })],
  ...OBSTACLE_CODES.map((obstacle): [string, Change] => [obstacle, { digests: { obstacle } }]),
])('gives the code %s for %j', (code, change) => {
  expect(judge(change)).toBe(code);
});

it('lets a declaration overrule a guess, but neither a difference nor an unknown program', () => {
  const wanted = { isDeclared: true };
  expect(judge({ wanted, digests: { obstacle: 'random' } })).toBeUndefined();
  expect(judge({ wanted, digests: { obstacle: 'random', fingerprint: { ...fingerprint, data: 'x' } } })).toBe(
    'other-data',
  );
  expect(judge({ wanted, digests: { obstacle: 'program own', fingerprint: undefined } })).toBe('program');
});

it('explains every code in the reference', () => {
  const page = readFileSync(join(packageRoot(), 'docs/tools/reuse.md'), 'utf8');
  expect(REUSE_REASON_CODES.filter((code) => !page.includes(`\`${code}\``))).toEqual([]);
});
