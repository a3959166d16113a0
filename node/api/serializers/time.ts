/** Times and sizes as Galaxy writes them. */
export { niceSize } from '../../../protocol/runtime/text/amounts.js';

/** `2026-11-22T04:09:12.319000`: UTC, without a zone, in microseconds. */
export function galaxyTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString().replace('Z', '000');
}
