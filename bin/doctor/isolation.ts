/** The job isolation check of `galaxy-node doctor`. */

import { formatIsolationWarning, ISOLATION_DISABLED_REASON } from '../../node/jobs/isolation/job-isolation.js';
import type { JobIsolationProblem } from '../../node/jobs/run-spec.js';
import { probeBubblewrap } from '../../node/jobs/runners/bubblewrap.js';
import type { NodeOptions } from '../../node/options.js';
import { getJobSearchPath } from '../../node/toolbox/requirements/job-path.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

/** Part of a running node's `status` response. Versions before 0.3.0 lack `isolationProblem`. */
type Status = { node: unknown; isolationProblem?: JobIsolationProblem | null };

const OLD_VERSION: JobIsolationProblem = { cause: 'an older version is still running', remedy: 'Restart the node.' };

export async function checkJobIsolation(
  options: Pick<NodeOptions, 'jobs.isolation'>,
  status: Status | undefined,
): Promise<DoctorCheckResult> {
  const problem = await findProblem(options['jobs.isolation'], status);
  if (problem) return createDoctorWarning(formatIsolationWarning(problem), problem.remedy);
  return createDoctorOkResult('Local jobs are isolated by bubblewrap. Under Slurm, only jobs in containers are.');
}

/**
 * Returns why jobs are not isolated, or null. Prefers the running node's report, because the service may have fewer
 * privileges than this command.
 */
async function findProblem(
  mode: NodeOptions['jobs.isolation'],
  status: Status | undefined,
): Promise<JobIsolationProblem | null> {
  if (status) return status.isolationProblem === undefined ? OLD_VERSION : status.isolationProblem;
  const support = mode === 'off' ? ISOLATION_DISABLED_REASON : await probeBubblewrap(getJobSearchPath());
  return 'cause' in support ? support : null;
}
