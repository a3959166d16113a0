/** Times and sizes as Galaxy writes them. */
export { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';

/** Formats a timestamp as Galaxy does, in UTC with microseconds and no zone: `2026-11-22T04:09:12.319000`. */
export function formatGalaxyTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString().replace('Z', '000');
}
