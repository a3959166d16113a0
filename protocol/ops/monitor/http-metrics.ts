/** Counts and times HTTP requests. A label is never taken from what a client wrote, so no client can make series grow. */
import type { ServerResponse } from 'node:http';
import type { Clock } from '../../runtime/clock.js';
import type { Metrics } from './metrics.js';

/** `route` is the pattern that the door has registered, or one of a few fixed words. */
export type CountRequest = (route: string, method: string, response: ServerResponse) => void;

const METHODS = new Set(['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']);
/** They are few, because each route that is used has a series for each of them. */
const BUCKETS = [0.005, 0.025, 0.1, 0.25, 1, 2.5, 10, 60];

export function declareHttp(metrics: Metrics, clock: Pick<Clock, 'monotonic'>): CountRequest {
  const requests = metrics.counter(
    'galaxy_http_requests_total',
    'Requests that have ended. The status is 2xx to 5xx, or "aborted" when the client left before an answer began.',
    ['route', 'method', 'status'],
  );
  const duration = metrics.histogram(
    'galaxy_http_request_duration_seconds',
    'Time from the headers of a request to the last byte of its answer.',
    ['route', 'method'],
    BUCKETS,
  );
  let underWay = 0;
  metrics.gauge('galaxy_http_requests_in_flight', 'Requests that are being answered.', () => underWay);
  return (route, asked, response) => {
    // No `close` would follow.
    if (response.destroyed) return;
    const method = METHODS.has(asked) ? asked : 'other';
    const begun = clock.monotonic();
    underWay += 1;
    response.once('close', () => {
      underWay -= 1;
      const status = response.headersSent ? `${Math.floor(response.statusCode / 100)}xx` : 'aborted';
      requests.inc({ route, method, status });
      duration.observe({ route, method }, (clock.monotonic() - begun) / 1000);
    });
  };
}
