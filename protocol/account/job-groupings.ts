/**
 * The groupings of jobs whose keys the record index stores, so that their first use reads no finished job. Stored keys
 * outlive a release: a grouping whose keys change needs a new `ACCOUNT_LOG_REDUCER_VERSION`.
 */
import type { JobFingerprint, JobRecord } from './kinds/job.js';
import { listGroupKeys, type RecordGrouping, toStoredGroupKey } from './record-groups.js';

export const JOBS_BY_HISTORY: RecordGrouping<'job'> = { kind: 'job', storedAs: 'h', keyOf: ({ history }) => history };
export const JOBS_BY_TOOL_ID: RecordGrouping<'job'> = { kind: 'job', storedAs: 't', keyOf: ({ tool }) => tool };

/** Groups the jobs that took an earlier job's result, by that job. */
export const JOBS_BY_ORIGINAL: RecordGrouping<'job'> = {
  kind: 'job',
  storedAs: 'o',
  keyOf: ({ copiedFrom }) => copiedFrom,
};

export function toJobInputKey(tool: string, item: string): string {
  return `${tool} ${item}`;
}

/** Groups jobs by the first dataset or collection of each parameter, since a parameter may have thousands. */
export const JOBS_BY_FIRST_INPUT: RecordGrouping<'job'> = {
  kind: 'job',
  storedAs: 'i',
  keyOf: ({ tool, inputs }) => Object.values(inputs).flatMap(([first]) => (first ? toJobInputKey(tool, first.id) : [])),
};

export function toJobDigestKey(tool: string, inputs: string): string {
  return `${tool} ${inputs}`;
}

/** Groups the jobs whose outcome the job cache can copy at a submission. */
export const REUSABLE_JOBS_BY_DIGESTS: RecordGrouping<'job'> = {
  kind: 'job',
  storedAs: 'd',
  keyOf: ({ outcome }) =>
    outcome?.state === 'ok' && !outcome.found && outcome.digests
      ? toJobDigestKey(outcome.digests.tool, outcome.digests.inputs)
      : undefined,
};

function groupOwnResultsBy(storedAs: string, ...parts: (keyof JobFingerprint)[]) {
  const getKey = (tool: string, fingerprint: Partial<JobFingerprint>) =>
    [tool, ...parts.map((part) => fingerprint[part])].join(' ');
  const grouping: RecordGrouping<'job'> = {
    kind: 'job',
    storedAs,
    keyOf: ({ tool, outcome }) => {
      const fingerprint = outcome?.state === 'ok' ? outcome.digests?.fingerprint : undefined;
      // A published result is taken from its publisher again, so that a withdrawal or a loss of trust applies.
      return fingerprint && !outcome?.reusedFrom ? getKey(tool, fingerprint) : undefined;
    },
  };
  return { grouping, getKey };
}

export const OWN_RESULTS_BY_COMMAND = groupOwnResultsBy('c', 'data', 'command');
export const OWN_RESULTS_BY_DATA = groupOwnResultsBy('f', 'data');

const STORED_GROUPINGS = [
  ...[JOBS_BY_HISTORY, JOBS_BY_TOOL_ID, JOBS_BY_ORIGINAL, JOBS_BY_FIRST_INPUT, REUSABLE_JOBS_BY_DIGESTS],
  ...[OWN_RESULTS_BY_COMMAND.grouping, OWN_RESULTS_BY_DATA.grouping],
];

/** Returns a job's keys in all of these groupings, as one string. See `listStoredGroupKeys`. */
export function packJobGroupKeys(job: JobRecord): string {
  return STORED_GROUPINGS.flatMap((grouping) =>
    listGroupKeys(grouping.keyOf(job)).map((key) => toStoredGroupKey(grouping, key)),
  ).join('');
}
