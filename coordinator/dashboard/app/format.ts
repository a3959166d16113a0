/** Number and time formatting for the dashboard. Times are in the browser's time zone. */

import type { UsageReportDescription } from '../../../protocol/ops/usage/report.js';
import { formatBytes, formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { capitalise } from '../../../protocol/runtime/text/text.js';
import type { MapCoordinates } from '../../watch/views.js';

export { formatBytes, formatDuration, pluralise } from '../../../protocol/runtime/text/amounts.js';
export { capitalise };
export type PlotUnit = UsageReportDescription['plot']['unit'];

/** The titles of the periods of a report, by their number of days. */
export const REPORT_PERIODS = {
  1: 'Last day',
  7: 'Last 7 days',
  30: 'Last 30 days',
  90: 'Last 90 days',
  365: 'Last year',
};

const NUMBER = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });
const TIME = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

export const formatCount = (value: number) => NUMBER.format(value);
export const formatTimeOfDay = (ms: number) => TIME.format(ms);
export const formatDay = (ms: number) => DAY.format(ms);
export const formatDateTime = (ms: number) => `${formatDay(ms)}, ${formatTimeOfDay(ms).slice(0, 5)}`;
/** The coordinator writes the times in its sentences in UTC, which must not appear beside the page's own. */
export function localiseTimes(text: string): string {
  return text.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d) UTC/g, (written, day: string, time: string) => {
    const ms = Date.parse(`${day}T${time}Z`);
    return Number.isNaN(ms) ? written : formatDateTime(ms);
  });
}

export const columnTitle = (name: string) => capitalise(name.replaceAll('_', ' '));

export function formatWithUnit(value: number, unit: PlotUnit): string {
  if (unit === 'bytes') return formatBytes(value);
  if (unit === 'seconds') return value < 90 ? `${formatCount(value)} s` : formatDuration(value * 1000);
  return unit === 'percent' ? `${formatCount(value)} %` : formatCount(value);
}

export function formatCoordinates({ lat, lon }: MapCoordinates): string {
  return `${Math.abs(lat).toFixed(1)}° ${lat < 0 ? 'S' : 'N'}, ${Math.abs(lon).toFixed(1)}° ${lon < 0 ? 'W' : 'E'}`;
}
