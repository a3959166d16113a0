/** Deadlines for single waits in tests. They only catch hangs, so they leave room for a much slower or busier machine. */

/** For work in the test's own process, or by a short command. */
export const HANG_MS = 90_000;
/** For work by running nodes, a coordinator or a browser. */
export const PROCESS_HANG_MS = 300_000;
