/** Defines when two jobs are equal, for a user's own results and for published ones. Pure. */
import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { JobFingerprint } from '../../../protocol/account/kinds/job.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { findChangedParameter, normalizeJobInputs } from '../../data/datasets/same-inputs.js';
import { describeReuseObstacle, getObstacleCode } from '../rules/reuse-obstacles.js';
import { withReasonCode } from '../rules/reuse-reasons.js';

export interface JobInAccount {
  view: AccountView;
  job: JobRecord;
}

/** A job that looks for a result, with the digests that its run would record. */
export interface WantedResult extends JobInAccount {
  toolDigest: string;
  fingerprint: JobFingerprint;
  /** Whether this node's administrator has declared the tool's version repeatable. */
  isDeclared?: boolean | undefined;
}

const PATH_CHARS_MAX = 80;

/** Returns a clause if a run's obstacle stands. One that comes with a fingerprint is a guess, which can be overruled. */
export function findStandingObstacle(digests: JobOutcome['digests'], isDeclared = false): string | undefined {
  const { obstacle, fingerprint } = digests ?? {};
  if (obstacle === undefined || (isDeclared && fingerprint !== undefined)) return undefined;
  return withReasonCode(getObstacleCode(obstacle), describeReuseObstacle(obstacle));
}

/** Returns how an earlier run differs from the wanted one, as a clause about the earlier job. */
export function findRunDifference(original: JobInAccount, wanted: WantedResult): string | undefined {
  const { job } = original;
  const digests = job.outcome?.digests;
  const obstacle = findStandingObstacle(digests, wanted.isDeclared);
  if (obstacle !== undefined) return `cannot be reused, because ${obstacle}`;
  const [theirs, own] = [digests?.fingerprint, wanted.fingerprint];
  if (theirs === undefined) return withReasonCode('unrecorded', 'ran without a record of its command and programs');
  if (job.toolVersion !== wanted.job.toolVersion)
    return withReasonCode('other-version', `used version ${job.toolVersion.slice(0, PATH_CHARS_MAX)} of the tool`);
  if (digests?.tool !== wanted.toolDigest) return OTHER_TOOL;
  if (theirs.data !== own.data) return withReasonCode('other-data', 'had inputs with other content or datatypes');
  if (theirs.references !== own.references) return withReasonCode('other-reference', 'used other reference data');
  if (theirs.programs !== own.programs)
    return withReasonCode('other-programs', 'ran with other versions of the programs');
  if (theirs.command !== own.command)
    return withReasonCode('other-command', `had another command: ${explainOtherCommand(original, wanted)}`);
  if (theirs.cores !== own.cores)
    return withReasonCode('other-cores', 'ran with another number of cores, which the command uses');
  return undefined;
}

export const OTHER_TOOL = withReasonCode(
  'other-tool',
  "ran with other tool files, or another release of the node's software",
);

function explainOtherCommand(original: JobInAccount, wanted: JobInAccount): string {
  const listParameters = ({ view, job }: JobInAccount) => normalizeJobInputs(view, job.params);
  const path = findChangedParameter(listParameters(wanted), listParameters(original));
  return path === undefined
    ? 'an input\'s name (such as the numbers in "on data 3") or metadata, an output\'s datatype or an environment variable differs'
    : `the parameter "${path.slice(-PATH_CHARS_MAX)}" differs`;
}
