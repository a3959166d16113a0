/** Tests which conditions the node's status page and `status --watch` report as problems. */
import { expect, it } from 'vitest';
import { findNodeHealthIssues, type LocalNodeHealthCheckFacts } from '../../../../../node/status/health.js';
import { countInstitutionsNeeded } from '../../../../../node/status/node-status.js';
import type { NodeStatusPeerEntry } from '../../../../../node/status/peer-entries.js';
import { assessRisk } from '../../../../../protocol/risk/assessment.js';

const HOUR_MS = 3_600_000;
const HEALTHY: LocalNodeHealthCheckFacts = {
  ...{ unready: [], roomBytes: 1e12, minFreeBytes: 5e8, unloadedTools: 0 },
  ...{ areJobsLocked: false, hasHours: false, lagMs: 0 },
};

function describeIssues(inputs: Partial<LocalNodeHealthCheckFacts>, atRiskMs: number): string {
  const none = { objects: 0, bytes: 0 };
  const atRisk = { objects: Number(atRiskMs > 0), bytes: 1000, oldestAgeMs: atRiskMs };
  const report = {
    network: { name: 'test', url: '', registered: true, heardAgoMs: 0, problem: null, reachable: null },
    copies: { wanted: 2, paused: false, accepted: none, safe: none, atRisk, logEntriesAtRisk: 0 },
    risk: assessRisk([{ place: { is: 'several' }, amount: { objects: atRisk.objects } }], 'administrator'),
    scrub: null,
    peers: [],
  };
  return findNodeHealthIssues(report, { ...HEALTHY, ...inputs })
    .map(({ level, what }) => `${level}: ${what}`)
    .join(' ');
}

it.each<[Partial<LocalNodeHealthCheckFacts>, number, RegExp]>([
  [{}, 0, /^$/],
  [{ unready: ['disk-full'], roomBytes: 0 }, 0, /^problem: The disk is full[^:]*$/],
  [{ roomBytes: 1e8 }, 0, /^notice: The disk has room for only 100/],
  [{ unready: ['store-not-writable'] }, 0, /^problem: The last write to the store failed/],
  [{ unready: ['store-stalled'] }, 0, /^problem: A write to the store has stalled/],
  [{ areJobsLocked: true }, 0, /^notice: The job lock is on/],
  [{}, HOUR_MS, /^problem: .* too few copies/],
  [{ hasHours: true }, HOUR_MS, /^$/],
  [{ hasHours: true, lagMs: HOUR_MS }, HOUR_MS, /^problem: .* too few copies/],
  [{ hasHours: true }, 25 * HOUR_MS, /^problem: .* too few copies/],
])('with %j and a file at risk for %i ms, reports %s', (inputs, atRiskMs, expected) => {
  expect(describeIssues(inputs, atRiskMs)).toMatch(expected);
});

it.each<[wanted: number, nodes: [string, NodeStatusPeerEntry['state']][], needed: number]>([
  [1, [], 0],
  [2, [], 1],
  [2, [['Uppsala', 'serving']], 1],
  [2, [['Basel', 'draining']], 1],
  [2, [['Basel', 'unknown']], 0],
  [
    3,
    [
      ['Basel', 'serving'],
      ['Basel', 'serving'],
    ],
    1,
  ],
])('for %i copies, Uppsala with the peers %j needs %i more institutions', (wanted, nodes, needed) => {
  const peers = nodes.map(([name, state]) => ({ name, state, kind: 'node' as const }));
  const repository = { name: 'repository', state: 'serving', kind: 'repository' } as const;
  expect(countInstitutionsNeeded([repository, ...peers], 'Uppsala', wanted)).toBe(needed);
});
