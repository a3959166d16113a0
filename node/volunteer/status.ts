/** What a volunteer is doing and has given, for its terminal and `galaxy-node volunteer status`. */
import type { VolunteerStanding } from '../../protocol/calls/volunteer.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, formatDuration, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { ResourceLimitBackend } from '../jobs/run-spec.js';
import type { VolunteerConditions } from './conditions.js';
import type { VolunteerCapacity } from './options.js';
import type { VolunteerRunSummary } from './runs.js';

export interface VolunteerStatus {
  name: string;
  institution: string;
  url: string;
  folder: string;
  state: 'connecting' | 'waiting' | 'working' | 'paused' | 'suspended' | 'stopping';
  /** Why the volunteer is in this state, as a clause. */
  reason: string | null;
  /** Null until the sponsor has responded. */
  standing: VolunteerStanding | null;
  limits: VolunteerCapacity &
    VolunteerConditions & {
      diskBytes: number;
      pauseMinutes?: number;
      enforcedBy: ResourceLimitBackend['by'];
      /** What this machine cannot enforce, as sentences. */
      gaps?: string[];
    };
  runs: VolunteerRunSummary[];
  /** The sponsor's count since the enrolment. */
  given: { jobs: number; coreSeconds: number };
  cachedBytes: number;
  /** The bytes of the inputs that were fetched since the start. */
  fetchedBytes: number;
}

const RUNS_SHOWN_MAX = 12;

const STATES: Record<VolunteerStatus['state'], string> = {
  connecting: 'Connecting',
  waiting: 'Waiting for jobs',
  working: 'Working',
  paused: 'Paused',
  suspended: 'Suspended by the sponsor',
  stopping: 'Stopping',
};

export function formatVolunteerState({ state, reason }: Pick<VolunteerStatus, 'state' | 'reason'>): string {
  return sanitiseForDisplay(`${STATES[state]}${reason === null ? '' : `: ${reason.replace(/\.$/, '')}`}.`);
}

export function formatVolunteerLimits(limits: Omit<VolunteerStatus['limits'], 'enforcedBy'>): string {
  return [
    pluralise(limits.cores, 'core'),
    `${formatBytes(limits.memoryMb * 2 ** 20)} of memory`,
    `${formatBytes(limits.diskBytes)} of disk`,
    ...(limits.hours === null ? [] : [`during ${limits.hours}`]),
    ...(limits.onlyWhenIdle ? ['only when idle'] : []),
    ...(limits.onlyOnMains ? ['not on battery'] : []),
    ...(limits.pauseMinutes ? [`pauses of up to ${formatDuration(limits.pauseMinutes * 60_000)}`] : []),
  ].join(', ');
}

export function formatEnforcementGaps({ gaps = [] }: Pick<VolunteerStatus['limits'], 'gaps'>): string[] {
  return gaps.map((gap) => `Note: ${gap}`);
}

export function formatVolunteerGiven({ jobs, coreSeconds }: VolunteerStatus['given']): string {
  return `${pluralise(jobs, 'job')}, ${(coreSeconds / 3600).toFixed(2)} core-hours`;
}

export function formatVolunteerStatus(status: VolunteerStatus, now: number): string[] {
  const { name, institution, limits, runs, given, cachedBytes, fetchedBytes } = status;
  const shown = runs.slice(0, RUNS_SHOWN_MAX);
  return [
    `${name} volunteers for ${institution}.`,
    formatVolunteerState(status),
    ...shown.map(
      ({ tool, cores, state, acceptedAt }) =>
        `  ${state}, ${formatDuration(now - acceptedAt)}, ${pluralise(cores, 'core')}: ${tool}`,
    ),
    ...(runs.length > shown.length ? [`  and ${runs.length - shown.length} more`] : []),
    `Given:  ${formatVolunteerGiven(given)}`,
    `Files:  ${formatBytes(cachedBytes)} stored, ${formatBytes(fetchedBytes)} fetched`,
    `Limits: ${formatVolunteerLimits(limits)}`,
    ...formatEnforcementGaps(limits),
  ].map(sanitiseForDisplay);
}
