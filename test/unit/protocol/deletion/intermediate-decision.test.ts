import { expect, it } from 'vitest';
import { DAY_MS } from '../../../../protocol/deletion/decision.js';
import { decideIntermediateDeletion } from '../../../../protocol/deletion/intermediate-decision.js';

const HOUR_MS = 3_600_000;
const PURGED = 100 * DAY_MS;
const NOW = PURGED + HOUR_MS + 60_000;
const FACTS = { keptAt: PURGED - HOUR_MS, isNeeded: false, isInUse: false, purgedAt: PURGED };
const REPORT = { name: 'Lyon', until: PURGED - HOUR_MS, logUntil: NOW };
const CONTEXT = { now: NOW, graceMs: 30 * DAY_MS, busySince: undefined, reports: [REPORT] };

it.for([
  ['was purged over an hour ago', 'free', {}, {}],
  ['was purged within the hour, at a standalone node', 'waiting', {}, { now: PURGED + HOUR_MS - 1, reports: [] }],
  ['another intermediate has', 'in-use', { isInUse: true }, {}],
  ['ordinary data has', 'ordinary', { isNeeded: true, isInUse: true }, {}],
  ['ordinary data had until just before', 'ordinary', { endedAt: PURGED - 1 }, {}],
  ['ordinary data had until just after', 'ordinary', { endedAt: PURGED + 1 }, {}],
  ['ordinary data had before the grace period', 'free', { endedAt: NOW - 31 * DAY_MS }, {}],
  [
    'a member may still count on as ordinary data',
    'waiting',
    { endedAt: NOW - 31 * DAY_MS },
    { reports: [{ ...REPORT, until: NOW - 32 * DAY_MS }] },
  ],
  ['was received after the purge', 'waiting', { keptAt: PURGED + 1 }, {}],
  ['an older job may read', 'waiting', {}, { busySince: PURGED - 1 }],
  ['a late member may have copied', 'waiting', {}, { reports: [REPORT, { ...REPORT, logUntil: PURGED + HOUR_MS }] }],
  ['a silent member may have copied', 'waiting', {}, { reports: [{ name: 'Oslo', until: undefined }] }],
  ['no log names', 'unknown', { purgedAt: undefined }, {}],
] as const)('a file that %s is %s', ([, verdict, facts, context]) => {
  expect(decideIntermediateDeletion({ ...FACTS, ...facts }, { ...CONTEXT, ...context }).is).toBe(verdict);
});
