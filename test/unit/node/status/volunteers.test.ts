import { expect, it } from 'vitest';
import type { VolunteerStatus } from '../../../../node/jobs/volunteers/sponsor.js';
import { describeVolunteers, sumVolunteers, type VolunteerSource } from '../../../../node/status/volunteers.js';

function sourceOf(...machines: Partial<VolunteerStatus>[]): VolunteerSource {
  const idle = { peer: '', name: '', enrolledAt: 0, standing: 'active', reason: undefined, isConnected: true } as const;
  const counts = { cores: 4, running: 0, checks: 1, jobs: 10, barredTools: [], coreSeconds: 1800 };
  const doubts = { doubtedTools: [], isAudited: false, release: undefined, isOutdated: false };
  return {
    list: () => machines.map((machine) => ({ ...idle, ...counts, ...doubts, ...machine })),
    summary: () => ({ connected: 2, cores: 8, running: 3 }),
  };
}

it('reports nothing for a node whose volunteers are all revoked', () => {
  const source = sourceOf({ standing: 'revoked' });
  expect([sumVolunteers(source), describeVolunteers(source)]).toEqual([undefined, undefined]);
});

it('lists suspended volunteers first, and counts the work of revoked ones without listing them', () => {
  const overview = describeVolunteers(
    sourceOf(
      { name: 'away', isConnected: false },
      { name: 'busy', running: 3 },
      { name: 'gone', standing: 'revoked' },
      { name: 'resting', reason: 'its owner has paused it' },
      { name: 'wrong', standing: 'suspended' },
    ),
  );
  expect(overview?.say).toBe('2 of 4 connected, with 8 cores and 3 running jobs; 1 suspended; 2.5 core-hours given.');
  expect(overview?.machines.map(({ name, state }) => `${name} ${state}`)).toEqual([
    'wrong suspended',
    'busy working',
    'resting paused',
    'away offline',
  ]);
});

it('lists at most 100 volunteers, and says where the others are', () => {
  const overview = describeVolunteers(sourceOf(...Array.from({ length: 101 }, () => ({}))));
  expect(overview?.machines).toHaveLength(100);
  expect(overview?.say).toContain('pool status');
});
