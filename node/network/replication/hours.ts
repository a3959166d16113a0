/** Handles the daily time window for replication, such as "22:00-06:00", in this machine's local time. */
export const TIME_WINDOW_PATTERN = /^([01]\d|2[0-3]):[0-5]\d-([01]\d|2[0-3]):[0-5]\d$/;

export const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

/**
 * Whether `time` is inside the window, including its start and excluding its end. Equal start and end mean the whole
 * day.
 */
export function isWithinTimeWindow(hours: string, time: Date): boolean {
  const [from = 0, to = 0] = hours.split('-').map(parseMinuteOfDay);
  const minute = time.getHours() * 60 + time.getMinutes();
  return from < to ? from <= minute && minute < to : from <= minute || minute < to;
}

/**
 * Returns the elapsed time needed for `workMs` of work that starts at `time` and runs only inside the window. Ignores
 * daylight saving changes.
 */
export function getCompletionMsInDailyWindow(hours: string, time: Date, workMs: number): number {
  const [from = 0, to = 0] = hours.split('-').map((text) => parseMinuteOfDay(text) * MINUTE_MS);
  if (from === to || workMs === 0) return workMs;
  const openMs = (to - from + DAY_MS) % DAY_MS;
  const ofDayMs = (time.getHours() * 60 + time.getMinutes()) * MINUTE_MS + (time.getTime() % MINUTE_MS);
  const sinceOpeningMs = (ofDayMs - from + DAY_MS) % DAY_MS;
  const restMs = workMs - Math.max(0, openMs - sinceOpeningMs);
  if (restMs <= 0) return workMs;
  return DAY_MS - sinceOpeningMs + restMs + (Math.ceil(restMs / openMs) - 1) * (DAY_MS - openMs);
}

function parseMinuteOfDay(text: string): number {
  return Number(text.slice(0, 2)) * 60 + Number(text.slice(3));
}
