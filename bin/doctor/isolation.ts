/** The finding of `galaxy-node doctor` on the isolation of jobs. */
import { probeBubblewrap } from '../../node/jobs/isolation/bubblewrap.js';
import { ISOLATION_OFF, notIsolatedText } from '../../node/jobs/isolation/job-isolation.js';
import type { IsolationProblem } from '../../node/jobs/run-spec.js';
import type { NodeOptions } from '../../node/options.js';
import { jobPath } from '../../node/toolbox/requirements/job-path.js';
import { ok, type Verdict, warning } from './findings.js';

/** The answer of a running node to `status`. Versions before 0.3.0 lack the field. */
type Status = { node: unknown; isolationProblem?: IsolationProblem | null };

const OLD_VERSION: IsolationProblem = { cause: 'an older version is still running', remedy: 'Restart the node.' };

export async function checkIsolation(
  options: Pick<NodeOptions, 'jobs.isolation'>,
  status: Status | undefined,
): Promise<Verdict> {
  const problem = await problemOf(options['jobs.isolation'], status);
  if (problem) return warning(notIsolatedText(problem), problem.remedy);
  return ok('Local jobs are isolated by bubblewrap. Under Slurm, only jobs in containers are.');
}

/** A running node knows best: its service may be forbidden what this command is allowed. */
async function problemOf(
  mode: NodeOptions['jobs.isolation'],
  status: Status | undefined,
): Promise<IsolationProblem | null> {
  if (status) return status.isolationProblem === undefined ? OLD_VERSION : status.isolationProblem;
  const support = mode === 'off' ? ISOLATION_OFF : await probeBubblewrap(jobPath());
  return 'cause' in support ? support : null;
}
