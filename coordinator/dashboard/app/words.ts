/** Numbers and times as the page writes them. Times are in the browser's zone. */

import type { ReportInfo } from '../../../protocol/ops/usage/report.js';
import { inBytes, inTime } from '../../../protocol/runtime/text/amounts.js';
import type { Place } from '../../watch/views.js';

export { counted, inBytes, inTime } from '../../../protocol/runtime/text/amounts.js';
export type Unit = ReportInfo['plot']['unit'];

const NUMBER = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });
const TIME = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

export const inNumber = (value: number) => NUMBER.format(value);
export const atTime = (ms: number) => TIME.format(ms);
export const onDay = (ms: number) => DAY.format(ms);
export const atMoment = (ms: number) => `${onDay(ms)}, ${atTime(ms).slice(0, 5)}`;
export const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
export const columnTitle = (name: string) => sentence(name.replaceAll('_', ' '));

export function inUnit(value: number, unit: Unit): string {
  if (unit === 'bytes') return inBytes(value);
  if (unit === 'seconds') return value < 90 ? `${inNumber(value)} s` : inTime(value * 1000);
  return unit === 'percent' ? `${inNumber(value)} %` : inNumber(value);
}

export function atPlace({ lat, lon }: Place): string {
  return `${Math.abs(lat).toFixed(1)}° ${lat < 0 ? 'S' : 'N'}, ${Math.abs(lon).toFixed(1)}° ${lon < 0 ? 'W' : 'E'}`;
}
