/** Store namespaces used for jobs. */
export const JOB_DB_NAMESPACES = {
  /** Job id → this node's record of an unfinished job, such as its queue position and the paths of uploaded files. */
  queue: 'jobs.queue',
  /** `<job>-<attempt>` → an outcome that its account's home has not acknowledged. */
  outbox: 'jobs.outbox',
  /** A sponsor's invitations, its volunteers, and what checks have shown of each tool. */
  volunteers: 'jobs.volunteers',
  /** `<volunteer>/<job>` → the owner of a result that no check has confirmed. */
  unchecked: 'jobs.unchecked',
  /** `<account>/<job>` → the name of the faulty volunteer that ran the job. Stored at the home and the sponsor. */
  warnedJobs: 'jobs.warned',
  /** The mark of a suspect dataset → whether it is `shared` with other members or `local`. */
  suspectMarks: 'jobs.suspect-marks',
  /** `<volunteer>/<job>` → an unchecked result whose owner has been warned. Stored at the sponsor. */
  reported: 'jobs.reported',
} as const;
