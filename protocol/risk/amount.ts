/** Arithmetic on amounts of data, which count changes, files and work in progress. */
import type { StopReport } from '../calls/stop-report.js';

export type DataAmount = StopReport;

export const NO_DATA: DataAmount = { changes: 0, objects: 0, bytes: 0, uploads: 0, unusedUploads: 0, outcomes: 0 };

const KEYS = Object.keys(NO_DATA) as (keyof DataAmount)[];

export function addAmounts(...amounts: Partial<DataAmount>[]): DataAmount {
  const sum = { ...NO_DATA };
  for (const amount of amounts) for (const key of KEYS) sum[key] += amount[key] ?? 0;
  return sum;
}

/** No count falls below 0, because the parts may have been counted a moment apart. */
export function subtractAmounts(whole: Partial<DataAmount>, ...parts: Partial<DataAmount>[]): DataAmount {
  const [rest, taken] = [addAmounts(whole), addAmounts(...parts)];
  for (const key of KEYS) rest[key] = Math.max(0, rest[key] - taken[key]);
  return rest;
}

export function hasData(amount: Partial<DataAmount>): boolean {
  return KEYS.some((key) => (amount[key] ?? 0) > 0);
}

export function isSameAmount(a: DataAmount | undefined, b: DataAmount | undefined): boolean {
  return KEYS.every((key) => a?.[key] === b?.[key]);
}
