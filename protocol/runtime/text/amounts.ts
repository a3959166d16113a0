/** Formats sizes, durations, dates and counts for display. */
const UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

export function formatBytes(bytes: number): string {
  let size = bytes;
  let unit = 0;
  // Use the next unit for values that would round to 1000.0.
  while (size >= (unit === 0 ? 999.5 : 999.95) && unit < UNITS.length - 1) {
    size /= 1000;
    unit += 1;
  }
  return `${unit === 0 ? Math.round(size) : size.toFixed(1)} ${UNITS[unit]}`;
}

/** Formats a duration in seconds, minutes or hours. The minimum is "1 s". */
export function formatDuration(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1000));
  if (seconds < 90) return `${seconds} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  return `${(seconds / 3600).toFixed(1)} h`;
}

/** Formats a timestamp in UTC, for example "2026-03-01 14:20 UTC". */
export function formatUtcDateTime(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

/** Formats a count with a singular or plural noun: "1 dataset", "2 datasets". */
export function pluralise(count: number, one: string, many = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`;
}

const GALAXY_UNITS = ['bytes', 'KB', 'MB', 'GB', 'TB', 'PB'];

/** Formats a size as Galaxy does, in multiples of 1024, so that it matches what Galaxy's pages show. */
export function formatGalaxySize(bytes: number): string {
  let size = bytes;
  let unit = 0;
  while (size >= 1024 && unit < GALAXY_UNITS.length - 1) {
    size /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? size : size.toFixed(1)} ${GALAXY_UNITS[unit]}`;
}
