/**
 * Deadlines for single waits in tests. They only catch hangs, so they leave room for a much slower or busier machine.
 */

/** Timeout for work in the test's own process or in a short command. */
export const HANG_MS = 90_000;
/** Timeout for work done by node, coordinator or browser processes. */
export const PROCESS_HANG_MS = 300_000;
