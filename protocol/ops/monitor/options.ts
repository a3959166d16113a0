/** Options for metrics and event loop monitoring, shared by both programs. */
import { z } from 'zod';
import { defineLiveOption, defineOption, type OptionValues } from '../../runtime/config/config.js';

/** Validation message, also used for non-strings: a bare port is a common mistake, and YAML parses it as a number. */
const HOST_PORT = 'must be HOST:PORT, for example 127.0.0.1:9480';

export const METRICS_OPTIONS = {
  'metrics.listen': defineOption(
    z
      .string(HOST_PORT)
      .regex(/^(\[[0-9a-fA-F:]+\]|[^\s:]+):\d{1,5}$/, HOST_PORT)
      .nullable(),
    null,
    'A separate address and port for /metrics, /healthz and /readyz. Without metrics.token everybody who reaches it can read the\nmetrics. null: none.',
  ),
  'metrics.token': defineLiveOption(
    z
      .string()
      .regex(/^[\x21-\x7e]{16,200}$/, 'must be 16 to 200 ASCII characters without a space')
      .nullable(),
    null,
    'The bearer token that Prometheus must send for /metrics. If set, metrics are also served on the main port. null: none.\nIf neither this option nor metrics.listen was set at startup, enabling metrics requires a restart.',
    { secret: true },
  ),
} as const;

export type MetricsOptions = OptionValues<typeof METRICS_OPTIONS>;

export const EVENT_LOOP_MONITOR_OPTIONS = {
  'eventLoop.heldMs': defineLiveOption(
    z
      .number()
      .int()
      .max(60_000)
      .refine((ms) => ms === 0 || ms >= 20, 'must be 0, or 20 or more'),
    50,
    'Log any request or background task that blocks the event loop for longer than this many milliseconds. 0: disabled.',
  ),
} as const;

export type EventLoopMonitorOptions = OptionValues<typeof EVENT_LOOP_MONITOR_OPTIONS>;
