/** Submits an upload job, and passes the ownership of its files from the request to the job. */

import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import type { JobService, SubmittedJob, UploadJobSubmission } from '../job.js';

/**
 * Submits an upload job, and empties `files` once the job may own them. After a failure, the caller releases the files
 * that remain.
 */
export async function submitWithFiles(
  jobs: Pick<JobService, 'submitFetch'>,
  account: string,
  submission: UploadJobSubmission,
  files: Map<string, UploadedFile>,
): Promise<SubmittedJob> {
  const submitted = await jobs.submitFetch(account, submission).catch((error: unknown) => {
    // The write may have succeeded. If the job exists when the store reopens, it needs its files.
    if (isDomainError(error, 'store/unknown')) files.clear();
    throw error;
  });
  for (const file of files.values()) file.accepted?.();
  files.clear();
  return submitted;
}
