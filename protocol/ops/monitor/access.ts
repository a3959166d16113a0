/** Who may read the metrics: pure. They name institutions and show what users do, so nobody may until an option says so. */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { MetricsOptions } from './options.js';

/** `own` is the port of `metrics.listen`. */
export type Port = 'own' | 'usual';

export function whyNoMetrics(
  { 'metrics.listen': listen, 'metrics.token': token }: MetricsOptions,
  port: Port,
  authorization: string | undefined,
): 'off' | 'other-port' | 'bad-token' | undefined {
  if (token !== null) {
    const sent = /^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1] ?? '';
    // Hashes have one length, so the time tells nothing about the token's length either.
    return timingSafeEqual(hashOf(sent), hashOf(token)) ? undefined : 'bad-token';
  }
  if (listen === null) return 'off';
  return port === 'own' ? undefined : 'other-port';
}

function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
