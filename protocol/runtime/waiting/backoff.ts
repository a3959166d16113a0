export interface BackoffLimits {
  /** The initial delay, before any doubling. */
  firstMs: number;
  /** The maximum delay. */
  mostMs: number;
}

const DEFAULT_BACKOFF: BackoffLimits = { firstMs: 250, mostMs: 15_000 };

/** Returns an exponential back-off delay, which doubles with each failure up to `mostMs`. */
export function getExponentialDelayMs(failures: number, { firstMs, mostMs }: BackoffLimits): number {
  return Math.min(mostMs, firstMs * 2 ** Math.min(40, failures));
}

/**
 * Returns a back-off delay of 250 ms to 15 s. `jitter`, from 0 to 1, scales it to 50–100 % so that retries spread out.
 */
export function getJitteredBackoffMs(failures: number, jitter: number): number {
  return Math.round(getExponentialDelayMs(failures, DEFAULT_BACKOFF) * (0.5 + jitter / 2));
}
