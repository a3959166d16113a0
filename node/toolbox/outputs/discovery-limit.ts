/** The limit on discovery, which both templates and the runner read. */

/** Maximum number of datasets that one job may discover. A job with more fails. */
export const DISCOVERED_DATASETS_MAX = 10_000;
