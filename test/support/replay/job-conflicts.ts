/**
 * Where releases ended the same unfinished job differently, before that was recorded. No result serves both, so each
 * entry names the release whose record decides. It therefore cannot excuse a result that no release had.
 */
import type { JsonObject } from './paths.js';
import { readRecordedJobs } from './records.js';

/** Later releases were compared before they were made, so they cannot conflict. */
type UncomparedRelease = '0.1.0' | '0.2.0' | '0.3.0' | '0.4.0' | '0.5.0';

export interface JobConflict {
  jobCase: RegExp;
  overruled: UncomparedRelease[];
  decidedBy: UncomparedRelease;
  note: string;
}

export const JOB_CONFLICTS: JobConflict[] = [
  {
    jobCase: /^waiting /,
    overruled: ['0.1.0'],
    decidedBy: '0.3.0',
    note: 'A job that waits for its input is `new`, as in Galaxy.',
  },
  {
    jobCase: /\/resume /,
    overruled: ['0.1.0'],
    decidedBy: '0.2.0',
    note: 'Resuming was not implemented.',
  },
  {
    jobCase: /\$history\?purge=true$|\$outputList\?recursive=true| discovered .*\$outputList/,
    overruled: ['0.1.0'],
    decidedBy: '0.2.0',
    note: 'A job also stops if it loses its last output with a history or a collection.',
  },
  {
    jobCase: / copied |\/contents\/\$output\?stop_job=false$/,
    overruled: ['0.1.0'],
    decidedBy: '0.2.0',
    note: 'A job continues for a copy of its output, or on request.',
  },
  {
    jobCase: /\/datasets\/\$output\?stop_job=false$/,
    overruled: ['0.1.0', '0.2.0'],
    decidedBy: '0.3.0',
    note: 'This route ignored `stop_job`.',
  },
  {
    jobCase: /^(waiting|queued) .*\$(input|inputList\?recursive=true)$/,
    overruled: ['0.1.0', '0.2.0'],
    decidedBy: '0.3.0',
    note: 'A job with a deleted input is paused instead of failed.',
  },
  {
    jobCase: / mapped (session |owner DELETE .*\$outputList\?stop_job=true$)/,
    overruled: ['0.1.0', '0.2.0', '0.3.0', '0.4.0'],
    decidedBy: '0.5.0',
    note: 'Deleting a collection in the web client, or with `stop_job=true`, stops the jobs of its hidden datasets.',
  },
  {
    jobCase: / mapped owner (DELETE .*\$outputList$|PUT \S+\/contents(\/bulk)? )/,
    overruled: ['0.5.0'],
    decidedBy: '0.4.0',
    note: "A script's plain or bulk deletion of a collection lets its jobs finish, which keeps their data.",
  },
];

/** Returns the result that this version must have for each of a release's cases. */
export function readRequiredJobs(release: string): Map<string, JsonObject | undefined> {
  const required = new Map<string, JsonObject | undefined>(readRecordedJobs(release));
  for (const { jobCase, overruled, decidedBy } of JOB_CONFLICTS) {
    if (!overruled.some((version) => version === release)) continue;
    const deciding = readRecordedJobs(decidedBy);
    for (const text of required.keys()) if (jobCase.test(text)) required.set(text, deciding.get(text));
  }
  return required;
}
