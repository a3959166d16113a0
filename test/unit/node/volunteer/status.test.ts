import { expect, it } from 'vitest';
import type { VolunteerRunSummary } from '../../../../node/volunteer/runs.js';
import { formatVolunteerStatus, type VolunteerStatus } from '../../../../node/volunteer/status.js';

const RUN: VolunteerRunSummary = { job: 'a', attempt: 1, tool: 'bwa', cores: 2, state: 'running', acceptedAt: 0 };
const CONDITIONS = { hours: '22:00-06:00', onlyWhenIdle: true, onlyOnMains: true };
const STATUS: VolunteerStatus = {
  ...{ name: 'desk', institution: 'Uppsala', url: 'http://127.0.0.1', folder: '/volunteer' },
  ...{ state: 'paused', reason: 'it is on battery power', standing: 'active' },
  limits: { cores: 4, memoryMb: 8e9 / 2 ** 20, diskBytes: 20e9, ...CONDITIONS, enforcedBy: 'none' },
  runs: [RUN],
  given: { jobs: 3, coreSeconds: 5400 },
  cachedBytes: 2e6,
  fetchedBytes: 5e6,
};

it("shows the state, the runs, what was given and the owner's limits", () => {
  expect(formatVolunteerStatus(STATUS, 5000)).toEqual([
    'desk volunteers for Uppsala.',
    'Paused: it is on battery power.',
    expect.stringMatching(/^ {2}running, 5(\.0)? s(econds)?, 2 cores: bwa$/),
    'Given:  3 jobs, 1.50 core-hours',
    expect.stringMatching(/^Files: {2}2(\.0)? MB stored, 5(\.0)? MB fetched$/),
    expect.stringMatching(
      /^Limits: 4 cores, 8(\.0)? GB of memory, 20(\.0)? GB of disk, during 22:00-06:00, only when idle, not on battery$/,
    ),
  ]);
});

it('counts the runs after the twelfth', () => {
  const lines = formatVolunteerStatus({ ...STATUS, runs: Array(15).fill(RUN) }, 0);
  expect([lines.filter((line) => line.endsWith('bwa')).length, lines[14]]).toEqual([12, '  and 3 more']);
});

it("passes none of a sponsor's control characters to the terminal", () => {
  const text = 'begin\u001b[2J\u009b2J\u0007\r\n\bend';
  const sent = { name: text, institution: text, reason: text, runs: [{ ...RUN, tool: text }] };
  const shown = formatVolunteerStatus({ ...STATUS, ...sent }, 0).join('');
  expect(shown).not.toMatch(/\p{Cc}/u);
  expect(shown.match(/begin.*?end/g)).toHaveLength(4);
});
