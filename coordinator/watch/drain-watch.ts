/**
 * Estimates each drain's progress from the node's remaining accounts, its heartbeats and the inventory comparison. The
 * time estimate is the remaining work divided by the rate over the last minute.
 */

import type { Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { formatDuration } from '../../protocol/runtime/text/amounts.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { CoordinatorDrainManager } from '../drains/drains.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { DashboardDrainProgress, DrainStepProgress } from './views.js';

const SAMPLE_INTERVAL_MS = 2000;
const SAMPLES_MAX = 30;

const STEPS = [
  { figure: 'accounts', what: 'Hand accounts over', unit: 'count' },
  { figure: 'jobs', what: 'Finish running jobs', unit: 'count' },
  { figure: 'bytes', what: 'Copy data to other nodes', unit: 'bytes' },
  { figure: 'unchecked', what: 'Check every copy', unit: 'count' },
] as const;
type Figure = (typeof STEPS)[number]['figure'];

/** One sample of a drain's remaining work. `unchecked` is absent until the node has sent its inventory. */
export type DrainProgressSample = Partial<Record<Figure, number>> & { atMs: number };

export interface DrainProgressHistory {
  since: number;
  most: Partial<Record<Figure, number>>;
  looks: DrainProgressSample[];
}

/** Computes a drain's progress and remaining time. The steps overlap, so the slowest one determines the estimate. */
export function estimateDrainProgress({ since, most, looks }: DrainProgressHistory): DashboardDrainProgress {
  const last = looks.at(-1);
  let leftMs = 0;
  const stuck: string[] = [];
  const steps = STEPS.map(({ figure, what, unit }): DrainStepProgress => {
    const left = last?.[figure];
    const total = most[figure] ?? 0;
    if (last === undefined || left === undefined) return { what, unit, left: 0, total, state: 'waiting' };
    if (left === 0) return { what, unit, left, total, state: 'done' };
    // The remaining work may grow at first, so measure the rate from its peak.
    const peak = looks.reduce((a, b) => ((b[figure] ?? 0) > (a[figure] ?? 0) ? b : a));
    const done = (peak[figure] ?? 0) - left;
    if (done > 0) leftMs = Math.max(leftMs, (left * (last.atMs - peak.atMs)) / done);
    else stuck.push(what.toLowerCase());
    return { what, unit, left, total, state: 'going' };
  });
  if (last?.accounts && last.accounts === most.accounts) {
    const say = 'No estimate yet: accounts move once the node has handed over its tools and finished its uploads.';
    return { since, steps, leftMs: null, say };
  }
  if (stuck.length > 0) {
    return { since, steps, leftMs: null, say: `No estimate yet: the step "${stuck[0]}" has made no progress.` };
  }
  const check = last?.unchecked === undefined ? ' The copies are verified after that.' : '';
  const say =
    leftMs === 0
      ? 'The drain is almost finished.'
      : `About ${formatDuration(leftMs)} remaining at the current rate.${check}`;
  return { since, steps, leftMs: Math.round(leftMs), say };
}

export interface DrainProgressMonitorDeps {
  registry: Pick<MemberNodeRegistry, 'list'>;
  directory: Pick<CoordinatorAccountDirectory, 'homes'>;
  drains: Pick<CoordinatorDrainManager, 'progress'>;
  clock: Clock;
  log: Logger;
}

export class DrainProgressMonitor implements LifecycleService {
  private watched = new Map<string, DrainProgressHistory>();
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: DrainProgressMonitorDeps) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    this.background.repeat('watch drains', {
      clock: this.deps.clock,
      firstDelayMs: SAMPLE_INTERVAL_MS,
      failureMessage: 'failed to sample drain progress',
      pass: () => this.sample().then(() => SAMPLE_INTERVAL_MS),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  of(peer: string): DashboardDrainProgress | null {
    const watched = this.watched.get(peer);
    return watched === undefined ? null : estimateDrainProgress(watched);
  }

  private async sample(): Promise<void> {
    const { registry, directory, drains, clock } = this.deps;
    const next = new Map<string, DrainProgressHistory>();
    for (const { record, load } of registry.list()) {
      if (record.state !== 'draining') continue;
      const { since, most, looks } = this.watched.get(record.peerId) ?? { since: clock.now(), most: {}, looks: [] };
      const compared = await drains.progress(record.peerId);
      const look: DrainProgressSample = {
        atMs: clock.monotonic(),
        accounts: directory.homes(record.peerId),
        jobs: load?.running,
        bytes: load && Math.max(load.atRiskBytes, compared?.missing.bytes ?? 0),
        unchecked: compared && compared.total.objects - compared.checked.objects + compared.missing.objects,
      };
      for (const { figure } of STEPS) most[figure] = Math.max(most[figure] ?? 0, look[figure] ?? 0);
      next.set(record.peerId, { since, most, looks: [...looks, look].slice(-SAMPLES_MAX) });
    }
    this.watched = next;
  }
}
