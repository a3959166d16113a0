/** Job errors, worded for the user who submitted the job. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const jobErrors = defineErrors('jobs', {
  'queue-full': {
    kind: 'too-many',
    say: 'The job queue of this node is full (unfinished jobs: {waiting}, limit: {max}), so it cannot accept {wanted} more.',
    mend: 'Wait until some jobs have finished, or submit fewer jobs.',
  },
  'not-found': {
    kind: 'not-found',
    say: 'Job {job} was not found.',
    mend: 'Check the job id, and use the account that submitted the job.',
  },
  'request-unknown': {
    kind: 'not-found',
    say: 'Tool request {id} was not found.',
    mend: 'Check the request id, and use the account that sent the request.',
  },
  'not-isolated': {
    kind: 'bad-request',
    say: 'This node runs the tool only in a sandbox, but {cause}.',
    mend: 'Tell the administrator: {remedy}',
  },
  'not-converted': {
    kind: 'bad-request',
    say: 'Dataset {hid} ({name}) could not be converted from {from} to {to}, which the tool needs: {reason}',
    mend: 'Choose a dataset in one of the formats that the tool accepts, or fix the problem and run the tool again.',
  },
  'not-fetched': {
    kind: 'bad-request',
    say: 'Deferred dataset {hid} ({name}) could not be downloaded: {reason}',
    mend: 'Check that its source is still available, then run the tool again. An administrator can allow a private host in uploads.privateHosts.',
  },
  'input-not-ready': {
    kind: 'bad-request',
    say: 'The elements of the collection "{name}" are not known yet.',
    mend: 'Run the tool again when the job that creates the collection has finished.',
  },
  'input-incomplete': {
    kind: 'bad-request',
    say: 'The collection "{name}" is incomplete, because not all of its elements could be created.',
    mend: 'Rerun the job that created the collection, and then run this tool again.',
  },
  'not-replaceable': {
    kind: 'bad-request',
    say: 'Job {job} cannot be replaced by this run: {reason}',
    mend: 'Run the tool as a new job instead of replacing the earlier one.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The parameters of job {index} in this request are too large: {bytes} bytes, and the limit is {max}.',
    mend: 'Choose fewer datasets for one job, or upload long text as a dataset and use that as an input.',
  },
  'request-too-large': {
    kind: 'too-large',
    say: 'The first {count} jobs of this request read or write so many datasets that their records exceed {max} bytes.',
    mend: 'Run the tool on fewer collection elements at a time.',
  },
  'too-many-references': {
    kind: 'too-large',
    say: 'A job in this request would use {count} reference data entries; the limit is {max}.',
    mend: 'Choose fewer genomes or databases for one job.',
  },
  'too-many-outputs': {
    kind: 'too-large',
    say: 'Job {index} in this request would create {count} datasets, which is more than can be recorded for one job: its outcome is limited to {max} bytes.',
    mend: 'Run the tool on fewer collection elements at a time.',
  },
  'partly-accepted': {
    kind: 'unavailable',
    say: 'Only the first {accepted} of {total} jobs were accepted: {reason}',
    mend: 'The accepted jobs will run. Submit the remaining jobs again.',
  },
  'too-many-files': {
    kind: 'too-large',
    say: 'Cannot upload more than {max} files in one request; this request has {count}.',
    mend: 'Upload the files in smaller batches.',
  },
  'nothing-to-upload': {
    kind: 'bad-request',
    say: 'The upload request contains no files.',
    mend: 'Add at least one file or some pasted text.',
  },
  'spool-failed': {
    kind: 'unavailable',
    say: 'The pasted text could not be saved: {reason}.',
    mend: "Ask the administrator to check this node's disk, then upload again.",
  },
  'no-space': {
    kind: 'no-space',
    say: 'The disk of this node is full; the pasted text was not saved.',
    mend: 'Ask the administrator to free disk space, for example with `galaxy-node storage reclaim`, then upload again.',
  },
  'no-home': {
    kind: 'unavailable',
    say: "The outcome of job {job} could not be reported: this node has no route to the account's home node.",
    mend: 'The outcome is saved and will be reported when the home node is reachable.',
  },
  'not-home': {
    kind: 'conflict',
    say: "This node received a message about job {job}, but is not the account's current home node.",
    mend: 'No action is needed: the message is sent again automatically, or the home node queries the job.',
  },
  'bad-outcome': {
    kind: 'bad-request',
    say: 'The reported outcome of a job is not valid: {reason}.',
    mend: 'Check that both nodes run compatible versions.',
  },
  'foreign-outcome': {
    kind: 'forbidden',
    say: 'Node {peer} reported the outcome of job {job}, but the job ran on node {executor}.',
    mend: 'A node may report only jobs that it ran. Check the log of the reporting node.',
  },
  'later-epoch': {
    kind: 'conflict',
    say: 'The outcome of job {job} belongs to epoch {epoch}, but the latest epoch of the account on this node is {current}.',
    mend: 'No action is needed: the outcome is sent again automatically to the newer home node.',
  },
  'still-running': {
    kind: 'timeout',
    say: 'Jobs were still running at the deadline ({running} in total).',
    mend: 'Wait longer, or release the jobs so that they restart on other nodes.',
  },
});
