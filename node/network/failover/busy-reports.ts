/**
 * Decides whether this node reports itself as busy when members look for an account's temporary home. Copies of a
 * heartbeat differ between members, and load changes, so each candidate reports its own load and then repeats that
 * report. All nodes that search for the account at about the same time thus rank the same values.
 */

export interface BusyReport {
  isBusy: boolean;
  /** Until when the report is repeated, on the monotonic clock. */
  heldUntil: number;
}

/** Exceeds the time of a search, in which the home may fail. */
const HOME_ALIVE_HOLD_MS = 20_000;
/** Exceeds the time in which the chosen node collects the log. After that, its role decides. */
const HOME_DOWN_HOLD_MS = 120_000;

/** Returns the report for a query about an account. It follows the load only after a pause in those queries. */
export function decideBusyReport(
  last: BusyReport | undefined,
  { isBusy, isHomeAlive }: { isBusy: boolean; isHomeAlive: boolean },
  now: number,
): BusyReport {
  const heldUntil = now + (isHomeAlive ? HOME_ALIVE_HOLD_MS : HOME_DOWN_HOLD_MS);
  if (last === undefined || now >= last.heldUntil) return { isBusy, heldUntil };
  return { isBusy: last.isBusy, heldUntil: Math.max(last.heldUntil, heldUntil) };
}
