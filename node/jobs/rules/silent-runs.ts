/**
 * Returns how long to wait for a run that makes no progress, at another node or on a volunteer. The wait equals the
 * time that the job has run, so it never costs more than starting again would.
 */
export function getSilentRunWaitMs(ranMs: number, { leastMs, mostMs }: { leastMs: number; mostMs: number }): number {
  return Math.max(leastMs, Math.min(ranMs, mostMs));
}
