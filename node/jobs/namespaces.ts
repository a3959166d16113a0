/** Store namespaces used for jobs. */
export const JOB_DB_NAMESPACES = {
  /** Job id → this node's record of an unfinished job, such as its queue position and the paths of uploaded files. */
  queue: 'jobs.queue',
  /** `<job>-<attempt>` → an outcome that its account's home has not acknowledged. */
  outbox: 'jobs.outbox',
} as const;
