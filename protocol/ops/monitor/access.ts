/**
 * Access control for metrics. They reveal institutions and user activity, so access is denied until an option enables
 * it.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { MetricsOptions } from './options.js';

/** The port that a request arrived on: `own` is that of `metrics.listen`, and `usual` is the main HTTP port. */
export type MetricsOrMainHttpPort = 'own' | 'usual';

export function getMetricsDenialReason(
  { 'metrics.listen': listen, 'metrics.token': token }: MetricsOptions,
  port: MetricsOrMainHttpPort,
  authorization: string | undefined,
): 'off' | 'other-port' | 'bad-token' | undefined {
  if (token !== null) {
    const sent = /^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1] ?? '';
    // Compare fixed-length hashes, so that timing does not reveal the token's length either.
    return timingSafeEqual(hashOf(sent), hashOf(token)) ? undefined : 'bad-token';
  }
  if (listen === null) return 'off';
  return port === 'own' ? undefined : 'other-port';
}

function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
