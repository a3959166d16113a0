/**
 * Counts and times HTTP requests. Labels never contain client input, so clients cannot increase the number of series.
 */
import type { ServerResponse } from 'node:http';
import type { Clock } from '../../runtime/clock.js';
import type { Metrics } from './metrics.js';

/** Records one HTTP request in the metrics. `route` is a registered route pattern or one of a few fixed names. */
export type HttpRequestMetricsRecorder = (route: string, method: string, response: ServerResponse) => void;

const METHODS = new Set(['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']);
/** Latency buckets in seconds. There are few, because every route has a series per bucket. */
const BUCKETS = [0.005, 0.025, 0.1, 0.25, 1, 2.5, 10, 60];

export function registerHttpMetrics(metrics: Metrics, clock: Pick<Clock, 'monotonic'>): HttpRequestMetricsRecorder {
  const requests = metrics.counter(
    'galaxy_http_requests_total',
    'Completed HTTP requests. The status is 2xx to 5xx, or "aborted" if the client disconnected before the response began.',
    ['route', 'method', 'status'],
  );
  const duration = metrics.histogram(
    'galaxy_http_request_duration_seconds',
    'Time from the headers of a request to the last byte of its response.',
    ['route', 'method'],
    BUCKETS,
  );
  let inFlight = 0;
  metrics.gauge('galaxy_http_requests_in_flight', 'HTTP requests in progress.', () => inFlight);
  return (route, rawMethod, response) => {
    // A destroyed response never emits `close`, so it would count as in flight for ever.
    if (response.destroyed) return;
    const method = METHODS.has(rawMethod) ? rawMethod : 'other';
    const startedAt = clock.monotonic();
    inFlight += 1;
    response.once('close', () => {
      inFlight -= 1;
      const status = response.headersSent ? `${Math.floor(response.statusCode / 100)}xx` : 'aborted';
      requests.inc({ route, method, status });
      duration.observe({ route, method }, (clock.monotonic() - startedAt) / 1000);
    });
  };
}
