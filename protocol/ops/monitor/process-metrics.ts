/**
 * Process metrics under the standard Prometheus names. prom-client's default metrics are not used: they cannot be
 * stopped, reset the event loop statistics at each scrape, and have names that promtool rejects.
 */
import { existsSync, readdirSync } from 'node:fs';
import { getHeapStatistics } from 'node:v8';
import type { Cancel, Clock } from '../../runtime/clock.js';
import { readOpenFileLimit } from '../../runtime/http/open-files.js';
import { packageVersion } from '../../runtime/package.js';
import type { Metrics } from './metrics.js';

const LOOP_EVERY_MS = 100;
const LOOP_BUCKETS = [0.002, 0.01, 0.025, 0.1, 0.25, 1, 2.5, 10];

/** Registers the process metrics, and returns a function that starts measuring event loop delay. */
export function registerProcessMetrics(metrics: Metrics, program: string, clock: Clock): () => Cancel {
  metrics.gauges(
    'galaxy_build_info',
    'Always 1. The labels give the program, its version and the Node.js version.',
    ['program', 'version', 'nodejs'],
    () => [[[program, packageVersion(), process.versions.node], 1]],
  );
  metrics.gauge('process_start_time_seconds', 'When the process started.', () => performance.timeOrigin / 1000);
  metrics.total('process_cpu_seconds_total', 'CPU time of the process, without its jobs.', () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  metrics.gauge('process_resident_memory_bytes', 'Resident memory of the process.', () => process.memoryUsage.rss());
  const hasProc = existsSync('/proc/self/fd');
  metrics.gauge('process_open_fds', 'Open files and sockets. Linux only.', () =>
    hasProc ? readdirSync('/proc/self/fd').length : undefined,
  );
  metrics.gauge('process_max_fds', 'The limit of open files and sockets. Linux only.', readOpenFileLimit);
  const heap = metrics.once(getHeapStatistics);
  metrics.gauge('nodejs_heap_size_used_bytes', 'JavaScript heap in use.', () => heap().used_heap_size);
  metrics.gauge(
    'nodejs_heap_size_limit_bytes',
    'Maximum JavaScript heap size. The process crashes when it is exceeded.',
    () => heap().heap_size_limit,
  );

  const delay = metrics.histogram(
    'galaxy_event_loop_delay_seconds',
    'Event loop delay, measured by a 100 ms timer. Requests are delayed by the same amount.',
    [],
    LOOP_BUCKETS,
  );
  return () => {
    let lastMs = clock.monotonic();
    return clock.every(LOOP_EVERY_MS, () => {
      const now = clock.monotonic();
      delay.observe(Math.max(0, now - lastMs - LOOP_EVERY_MS) / 1000);
      lastMs = now;
    });
  };
}
