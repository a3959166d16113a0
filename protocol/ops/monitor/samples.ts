/**
 * Helpers for building metric samples. They are separate from metrics.ts so that importing them does not load
 * prom-client.
 */
import type { MetricSample } from './metrics.js';

/** Counts items by name. Every name gets a sample, even at 0, so that its series never disappears. */
export function countByLabel<T>(
  names: readonly string[],
  items: Iterable<T>,
  nameOf: (item: T) => string,
): MetricSample[] {
  const counts = new Map(names.map((name) => [name, 0]));
  for (const item of items) {
    const name = nameOf(item);
    const count = counts.get(name);
    if (count !== undefined) counts.set(name, count + 1);
  }
  return [...counts].map(([name, count]) => [[name], count]);
}

/** Converts a record to samples, using its keys as the values of one label. */
export function toMetricSamples(counts: Readonly<Record<string, number | undefined>> | undefined): MetricSample[] {
  return Object.entries(counts ?? {}).map(([name, count]) => [[name], count]);
}

export function msToSeconds(ms: number | null | undefined): number | undefined {
  return ms === null || ms === undefined ? undefined : ms / 1000;
}

export function booleanToGauge(holds: boolean | undefined): number | undefined {
  return holds === undefined ? undefined : Number(holds);
}
