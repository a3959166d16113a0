/** The options that turn metrics on and watch the event loop. Both programs have the same. */
import { z } from 'zod';
import { liveOption, type OptionValues, option } from '../../runtime/config/config.js';

/** A bare port is the usual mistake, and YAML reads it as a number. */
const HOST_PORT = 'must be HOST:PORT, for example 127.0.0.1:9480';

export const METRICS_OPTIONS = {
  'metrics.listen': option(
    z
      .string(HOST_PORT)
      .regex(/^(\[[0-9a-fA-F:]+\]|[^\s:]+):\d{1,5}$/, HOST_PORT)
      .nullable(),
    null,
    'A separate address and port for /metrics, /healthz and /readyz. Without metrics.token everybody who reaches it can read the\nmetrics. null: none.',
  ),
  'metrics.token': liveOption(
    z
      .string()
      .regex(/^[\x21-\x7e]{16,200}$/, 'must be 16 to 200 ASCII characters without a space')
      .nullable(),
    null,
    'The bearer token that Prometheus must send for /metrics. With it the metrics are served on the usual port too. null: none.\nA program that started with neither this nor metrics.listen serves metrics only after a restart.',
    { secret: true },
  ),
} as const;

export type MetricsOptions = OptionValues<typeof METRICS_OPTIONS>;

export const LOOP_OPTIONS = {
  'eventLoop.heldMs': liveOption(
    z
      .number()
      .int()
      .max(60_000)
      .refine((ms) => ms === 0 || ms >= 20, 'must be 0, or 20 or more'),
    50,
    'The log names each request or background work that computes for longer than this while all others wait. 0: nothing is\nwatched.',
  ),
} as const;

export type LoopOptions = OptionValues<typeof LOOP_OPTIONS>;
