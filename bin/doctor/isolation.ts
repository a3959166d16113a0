/** The job isolation and sandbox checks of `galaxy-node doctor`. */

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createJobRunFolder } from '../../node/jobs/handler/run-environment.js';
import { formatIsolationWarning, ISOLATION_DISABLED_REASON } from '../../node/jobs/isolation/job-isolation.js';
import type { JobIsolationProblem, JobRunSpec } from '../../node/jobs/run-spec.js';
import { describeProfileRemedy, findAppArmorRemedy, probeBubblewrap } from '../../node/jobs/runners/bubblewrap.js';
import { prepareLaunchCommand, type ToolCommandWorkload } from '../../node/jobs/runners/start.js';
import type { NodeOptions } from '../../node/options.js';
import {
  findBubblewrapCopyFolder,
  getJobSearchPath,
  SYSTEM_BUBBLEWRAP,
} from '../../node/toolbox/requirements/job-path.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';
import { tryRunProgramOnSearchPath } from './machine.js';

/** Part of a running node's `status` response. */
export type IsolationStatus = { isolationProblem: JobIsolationProblem | null };

export async function checkJobIsolation(
  options: Pick<NodeOptions, 'jobs.isolation'>,
  status: IsolationStatus | undefined,
): Promise<DoctorCheckResult> {
  const problem = await findProblem(options['jobs.isolation'], status);
  if (problem !== null) return createDoctorWarning(formatIsolationWarning(problem), problem.remedy);
  return (
    checkBubblewrapCopy() ??
    createDoctorOkResult('Local jobs are isolated by bubblewrap. Cluster jobs are too, on machines where it works.')
  );
}

/**
 * Returns why jobs are not isolated, or null. Prefers the running node's report, because the service may have fewer
 * privileges than this command.
 */
async function findProblem(
  mode: NodeOptions['jobs.isolation'],
  status: IsolationStatus | undefined,
): Promise<JobIsolationProblem | null> {
  if (status) return status.isolationProblem;
  const support = mode === 'off' ? ISOLATION_DISABLED_REASON : await probeBubblewrap(getJobSearchPath());
  return 'cause' in support ? support : null;
}

/** Starts an empty script as a user-defined tool, because many systems have bubblewrap but forbid what it needs. */
export async function checkSandbox(): Promise<DoctorCheckResult> {
  const effect = 'User-defined tools can run only in a container.';
  const PATH = getJobSearchPath();
  if (!(await tryRunProgramOnSearchPath(['bwrap', '--version'], PATH)).isThere)
    return createDoctorWarning(`bubblewrap is not installed. ${effect}`, 'Install it: apt install bubblewrap');
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-doctor-'));
  try {
    const work = { place: { kind: 'sandbox', reads: [] as string[] } } as ToolCommandWorkload;
    const spec = { folder: join(folder, 'run'), work } as JobRunSpec;
    createJobRunFolder(spec);
    const start = { script: '/dev/null', cwd: spec.folder, environment: { PATH }, purpose: 'tool' } as const;
    const [program = '', ...words] = prepareLaunchCommand(spec, work, start).argv;
    const { hasWorked, said } = await tryRunProgramOnSearchPath([program, ...words], PATH);
    if (hasWorked) return createDoctorOkResult('bubblewrap works.');
    return createDoctorWarning(
      `bubblewrap does not work (${said.split('\n')[0]}). ${effect}`,
      findAppArmorRemedy() ?? 'Allow user namespaces, as docs/tools/isolation.md describes.',
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Warns if the copy that has the AppArmor profile has missed an update of bubblewrap. */
function checkBubblewrapCopy(): DoctorCheckResult | undefined {
  const folder = findBubblewrapCopyFolder();
  if (folder === undefined || !existsSync(SYSTEM_BUBBLEWRAP)) return undefined;
  const copy = join(folder, 'bwrap');
  if (readFileSync(copy).equals(readFileSync(SYSTEM_BUBBLEWRAP))) return undefined;
  return createDoctorWarning(
    `bubblewrap was updated, but jobs still use the earlier copy ${copy}.`,
    describeProfileRemedy(),
  );
}
