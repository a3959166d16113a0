/** The job isolation and sandbox checks of `galaxy-node doctor`. */

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createJobRunFolder } from '../../node/jobs/handler/run-environment.js';
import { ISOLATION_DISABLED_REASON } from '../../node/jobs/isolation/job-isolation.js';
import {
  formatIsolationWarning,
  type IsolationProblemReport,
  selectRefusedJobs,
} from '../../node/jobs/isolation/requirement.js';
import type { JobRunSpec } from '../../node/jobs/run-spec.js';
import { describeProfileRemedy, findSandboxRemedy, probeBubblewrap } from '../../node/jobs/runners/bubblewrap.js';
import { prepareLaunchCommand, type ToolCommandWorkload } from '../../node/jobs/runners/start.js';
import type { NodeOptions } from '../../node/options.js';
import { type AddressOptions, explainReachability } from '../../node/remote/reachability.js';
import {
  findBubblewrapCopyFolder,
  getJobSearchPath,
  SYSTEM_BUBBLEWRAP,
} from '../../node/toolbox/requirements/job-path.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';
import { tryRunProgramOnSearchPath } from './machine.js';

/** Part of a running node's `status` response. */
export type IsolationStatus = { isolationProblem: IsolationProblemReport | null };

type IsolationOptions = Pick<NodeOptions, 'jobs.isolation'> & AddressOptions;

export async function checkJobIsolation(
  options: IsolationOptions,
  status: IsolationStatus | undefined,
): Promise<DoctorCheckResult> {
  // The running node knows best, because the service may have fewer privileges than this command.
  const problem = status ? status.isolationProblem : await findProblem(options);
  if (problem !== null) return createDoctorWarning(formatIsolationWarning(problem), problem.remedy);
  return (
    checkBubblewrapCopy() ??
    createDoctorOkResult('Local jobs are isolated by bubblewrap. Cluster jobs need it on their machines too.')
  );
}

/** Judges a stopped node by its options alone, because its database stays closed. */
async function findProblem(options: IsolationOptions): Promise<IsolationProblemReport | null> {
  const mode = options['jobs.isolation'];
  const support = mode === 'off' ? ISOLATION_DISABLED_REASON : await probeBubblewrap(getJobSearchPath());
  const isReachable = explainReachability(options, { isMember: false, wasForwardedTo: false }) !== undefined;
  return 'cause' in support ? { ...support, refused: selectRefusedJobs(mode, isReachable) } : null;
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
    return createDoctorWarning(`bubblewrap does not work (${said.split('\n')[0]}). ${effect}`, findSandboxRemedy());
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
