/** A node's volunteers in its status, page and metrics. Only the administrator's page names them. */
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { countByLabel } from '../../protocol/ops/monitor/samples.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import type { VolunteerSponsor, VolunteerStatus } from '../jobs/volunteers/sponsor.js';

export type VolunteerSource = Pick<VolunteerSponsor, 'list' | 'summary'>;

/** In the order in which the page lists volunteers. */
const STATES = ['suspended', 'outdated', 'working', 'idle', 'paused', 'offline', 'revoked'] as const;
const LISTED_MAX = 100;

export interface VolunteerTotals extends ReturnType<VolunteerSource['summary']> {
  /** Number of volunteers that are not revoked. */
  enrolled: number;
  suspended: number;
  /** The work of all volunteers since they enrolled, including revoked ones. */
  coreSeconds: number;
}

export interface VolunteerOverview {
  say: string;
  /** The volunteers that are not revoked, up to a limit. */
  machines: (Pick<VolunteerStatus, 'name' | 'reason' | 'cores' | 'running' | 'jobs' | 'coreSeconds' | 'checks'> & {
    state: (typeof STATES)[number];
  })[];
}

export function getVolunteerState({
  standing,
  isOutdated,
  isConnected,
  reason,
  running,
}: VolunteerStatus): (typeof STATES)[number] {
  if (standing !== 'active') return standing;
  if (isOutdated) return 'outdated';
  if (!isConnected) return 'offline';
  return reason !== undefined ? 'paused' : running > 0 ? 'working' : 'idle';
}

/** Returns undefined if no volunteer is enrolled. */
export function sumVolunteers(source: VolunteerSource): VolunteerTotals | undefined {
  const all = source.list();
  const enrolled = all.filter(({ standing }) => standing !== 'revoked').length;
  if (enrolled === 0) return undefined;
  const suspended = all.filter(({ standing }) => standing === 'suspended').length;
  return { ...source.summary(), enrolled, suspended, coreSeconds: sumCoreSeconds(all) };
}

function sumCoreSeconds(all: readonly VolunteerStatus[]): number {
  return all.reduce((sum, { coreSeconds }) => sum + coreSeconds, 0);
}

export function formatVolunteerTotals({
  connected,
  enrolled,
  cores,
  running,
  suspended,
  coreSeconds,
}: VolunteerTotals): string {
  return [
    `${connected} of ${enrolled} connected, with ${pluralise(cores, 'core')} and ${pluralise(running, 'running job')}`,
    ...(suspended > 0 ? [`${suspended} suspended`] : []),
    `${(coreSeconds / 3600).toFixed(1)} core-hours given`,
  ].join('; ');
}

/** Returns undefined if no volunteer is enrolled. */
export function describeVolunteers(source: VolunteerSource): VolunteerOverview | undefined {
  const totals = sumVolunteers(source);
  if (totals === undefined) return undefined;
  const machines = source
    .list()
    .filter(({ standing }) => standing !== 'revoked')
    .map((one) => {
      const { name, reason, cores, running, jobs, coreSeconds, checks } = one;
      return { name, state: getVolunteerState(one), reason, cores, running, jobs, coreSeconds, checks };
    })
    .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state) || a.name.localeCompare(b.name));
  const more = machines.length > LISTED_MAX ? ' `galaxy-node pool status` lists all of them.' : '';
  return { say: `${formatVolunteerTotals(totals)}.${more}`, machines: machines.slice(0, LISTED_MAX) };
}

export function registerVolunteerMetrics(metrics: Metrics, source: VolunteerSource): void {
  const all = metrics.once(() => source.list());
  const summary = metrics.once(() => source.summary());
  metrics.gauges('galaxy_volunteers', `This node's volunteers by state: ${STATES.join(', ')}.`, ['state'], () =>
    countByLabel(STATES, all(), getVolunteerState),
  );
  metrics.gauge('galaxy_volunteer_cores', 'Cores that the connected volunteers offer.', () => summary().cores);
  metrics.gauge('galaxy_volunteer_running_jobs', 'Jobs running on the connected volunteers.', () => summary().running);
  metrics.total(
    'galaxy_volunteer_core_seconds_total',
    'Run time multiplied by cores of the jobs that volunteers have run. A restart does not reset it.',
    () => sumCoreSeconds(all()),
  );
}
