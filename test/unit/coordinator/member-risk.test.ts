import { expect, it } from 'vitest';
import {
  assessMemberRisk,
  assessRevocation,
  dependsOnFewCopies,
  type RevocationInputs,
} from '../../../coordinator/members/risk.js';
import { addAmounts, NO_DATA } from '../../../protocol/risk/amount.js';

const ONLY = addAmounts({ changes: 4, objects: 1, bytes: 60e6 });
const FEW = addAmounts({ objects: 2, bytes: 5e6 });
const reportOf = (onlyCopy = NO_DATA, fewCopies = NO_DATA, countedElsewhere = NO_DATA) => ({
  at: 0,
  atRiskBytes: 0,
  risk: { onlyCopy, fewCopies, countedElsewhere },
});
const MEMBER: RevocationInputs = {
  ...{ name: 'Lyon', standing: 'up', report: reportOf(), stop: undefined, isHome: true },
  ...{ isDraining: false, accounts: 1, isLastOfInstitution: false, dependants: [], now: 3 * 3_600_000 },
};

it.each<[string, Partial<RevocationInputs>, string[], number, number]>([
  ['a running node', {}, ['only-copy', 'few-copies'], 65e6, 0],
  ['a former home', { report: reportOf(ONLY, NO_DATA, ONLY) }, ['only-copy'], 0, 0],
  [
    'a former home that has died',
    { standing: 'down', report: reportOf(ONLY, NO_DATA, ONLY) },
    ['unavailable'],
    60e6,
    0,
  ],
  ['a dead home', { standing: 'down' }, ['unavailable', 'few-copies'], 65e6, 0],
  ['a dead node whose accounts have moved', { standing: 'down', isHome: false }, ['unavailable'], 60e6, 0],
  ['a home that has stopped in order', { standing: 'down', stop: { at: 1, waiting: NO_DATA } }, ['few-copies'], 5e6, 0],
  ['a stopped former home', { standing: 'down', isHome: false, stop: { at: 1, waiting: NO_DATA } }, [], 0, 0],
  ['a revoked node', { standing: 'revoked' }, ['lost'], 0, 60e6],
  ['a node revoked after a complete stop', { standing: 'revoked', stop: { at: 1, waiting: NO_DATA } }, [], 0, 0],
  ['a drained node', { standing: 'gone' }, [], 0, 0],
  ['a revoked node of 0.6.0', { standing: 'revoked', report: { at: 0, atRiskBytes: 7 } }, ['lost'], 0, 7],
])('counts the data of %s once', (_, inputs, states, atRiskBytes, lostBytes) => {
  const { findings, atRisk, lost } = assessMemberRisk({ ...MEMBER, report: reportOf(ONLY, FEW), ...inputs });
  expect([findings.map(({ state }) => state), atRisk.bytes, lost.bytes]).toEqual([states, atRiskBytes, lostBytes]);
});

it("counts a home's lost files beyond those of revoked nodes, and does not take them for its only copies", () => {
  const home = { ...MEMBER, report: { ...reportOf(), risk: { ...reportOf().risk, lost: FEW } } };
  expect(assessMemberRisk(home).lost).toEqual(FEW);
  expect(assessMemberRisk(home, addAmounts({ objects: 1, bytes: 1e6 })).lost).toMatchObject({ objects: 1, bytes: 4e6 });
  expect(assessMemberRisk({ ...home, standing: 'down', isHome: false }).findings).toEqual([]);
  expect(assessRevocation(home).needsConfirmation).toBe(false);
});

it.each<[string, Partial<RevocationInputs>, RegExp]>([
  ['has only changes', { report: reportOf(addAmounts({ changes: 4 })) }, /^Only Lyon has 4 changes\.$/],
  ['has an unused upload', { report: reportOf(addAmounts({ unusedUploads: 1 })) }, /^Only Lyon has 1 upload/],
  ['has an old report', { standing: 'down' }, /has not reported since .*\(3.0 h ago\), so it is unknown/],
  ['has never reported', { standing: 'down', report: undefined }, /has not reported, so it is unknown/],
  ['runs 0.6.0', { report: { at: 0, atRiskBytes: 0 } }, /its release does not report/],
  [
    'runs 0.6.0, and sent a heartbeat after reporting its stop',
    { standing: 'down', report: { at: 2, atRiskBytes: 0 }, stop: { at: 1, waiting: addAmounts({ changes: 4 }) } },
    /^Only Lyon has 4 changes\.$/,
  ],
  ['is draining', { isDraining: true }, /drain has not finished/],
  ['holds copies for a dead node', { dependants: ['Delft'] }, /last reachable copy .* Delft/],
])('a node that %s is revoked only with a confirmation', (_, inputs, reason) => {
  const { losses, needsConfirmation } = assessRevocation({ ...MEMBER, ...inputs });
  expect([needsConfirmation, losses[0]]).toEqual([true, expect.stringMatching(reason)]);
});

it.each<[string, Partial<RevocationInputs>]>([
  ['has no last copy', { report: reportOf(NO_DATA, FEW) }],
  [
    'was stopped after sending everything',
    { standing: 'down', report: reportOf(ONLY), stop: { at: 1, waiting: NO_DATA } },
  ],
  ['has its receipt', { standing: 'gone', report: reportOf(ONLY) }],
])('a node that %s is revoked without a confirmation', (_, inputs) => {
  expect(assessRevocation({ ...MEMBER, ...inputs }).needsConfirmation).toBe(false);
});

it.each<[string, Partial<RevocationInputs>, boolean]>([
  ['has died', {}, true],
  ['was stopped in order', { stop: { at: 1, waiting: NO_DATA } }, true],
  ['runs 0.6.0', { report: { at: 0, atRiskBytes: 7 } }, true],
  ['is running', { standing: 'up' }, false],
  ['has handed its accounts over', { isHome: false }, false],
  ['has enough copies', { report: reportOf() }, false],
])("whether a node that %s depends on other holders' last copies", (_, inputs, depends) => {
  expect(dependsOnFewCopies({ ...MEMBER, standing: 'down', report: reportOf(NO_DATA, FEW), ...inputs })).toBe(depends);
});
