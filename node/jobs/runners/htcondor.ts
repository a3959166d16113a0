/**
 * HTCondor driver that uses the command line tools. HTCondor transfers only the script, which may contain secrets and
 * so is not in the shared folder. The job's event log says why it ended, also after it has left the queue.
 */
import { z } from 'zod';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { BATCH_SYSTEMS } from '../batch-systems.js';
import { tryParseJsonWithSchema } from '../run-folder/run-state.js';
import type { BatchSystem, BatchSystemJobSpec, BatchSystemJobStatus, TerminatedJobRunState } from './batch.js';
import {
  awaitsRelease,
  describeHold,
  describeRemoval,
  EVICTED,
  findSubmittedId,
  OWN_REMOVAL_REASON,
  readLoggedEnd,
  shortenReason,
} from './htcondor-events.js';
import type { ExecCommand } from './local.js';
import type { JobProcessState } from './runner.js';

/** Values of `JobStatus`. The others mean that the job is on its machine. */
const STATUS = { idle: 1, removed: 3, completed: 4, held: 5 } as const;

const jobAdSchema = z.object({
  ClusterId: z.number(),
  GalaxyRun: z.string(),
  JobStatus: z.number(),
  NumJobStarts: z.number().catch(0),
  HoldReason: z.string().catch(''),
  HoldReasonCode: z.number().catch(0),
  RemoveReason: z.string().catch(''),
  LastRejMatchReason: z.string().catch(''),
});
type JobAd = z.infer<typeof jobAdSchema>;

/** Matches temporary errors of condor_submit: the schedd is down, overloaded or full, or does not admit the node. */
const TRANSIENT_ERROR =
  /can't find address|failed to connect|timed out|AUTHENTICATE:|SECMAN:|CEDAR:|MAX_JOBS_|failed to create (cluster|proc)|no space left|into the queue\.$/i;
const ERROR_CHARS_MAX = 500;

/** Orders a borrowed job behind the other jobs of its submitter. */
const BORROWED_JOB_PRIORITY = -1_000_000_000;
/** How long a job that has not started waits for its release, unless its environment sets `+GalaxyHoldSeconds`. */
const HOLD_SECONDS = 24 * 3600;
/** Ends that wait. It also removes a job that has started, in case the node is down or no longer tracks the job. */
const HELD_TOO_LONG = `JobStatus == ${STATUS.held} && time() - EnteredCurrentStatus > ((NumJobStarts ?: 0) > 0 ? 600 : (GalaxyHoldSeconds ?: ${HOLD_SECONDS}))`;
const NO_FOLDER_MESSAGE = "cannot write to the job's folder";

/**
 * Shell code that calls `hide` for HTCondor's own paths on a job's machine: the user's tokens, with which a job could
 * submit an unisolated one, and the execute folder with the scripts of the node's other jobs.
 */
export const HTCONDOR_PRIVATE_PATHS_SCRIPT = `[ -z "$home" ] || hide "$home/.condor"
case $_CONDOR_SCRATCH_DIR in /?*/dir_*) hide "\${_CONDOR_SCRATCH_DIR%/dir_*}" ;; ?*) hide "$_CONDOR_SCRATCH_DIR" ;; esac`;

export class HtcondorBatchSystem implements BatchSystem {
  readonly name = BATCH_SYSTEMS.condor.name;
  /** A schedd that has lost its queue counts from 1 again. */
  readonly reusesIds = true;
  /** Reads the allocation from the slot's ClassAd. HTCondor rounds requests up, and a static slot has a fixed size. */
  readonly allocationScript = `cores=0 memory=0
while read -r name _ value; do
  case $name in Cpus) cores=$value ;; Memory) memory=$value ;; esac
done <"$_CONDOR_MACHINE_AD"`;

  constructor(private readonly exec: ExecCommand) {}

  /** A pool need not have a shared file system, and may run a job as another user. */
  buildPrologue(stateFolder: string): string {
    return `[ -w ${quoteForShell(stateFolder)} ] || { echo "$(id -un) on $(uname -n) ${NO_FOLDER_MESSAGE}" >&2; exit 1; }`;
  }

  async submit(job: BatchSystemJobSpec): Promise<{ id: string } | { refused: string }> {
    const result = await this.exec(['condor_submit', ...buildSubmitArguments(job)]);
    const id = /^(\d+)\.0 - /m.exec(result.stdout)?.[1];
    if (id !== undefined) return { id };
    const cause = describeFailure(result);
    if (result.exitCode === null || result.exitCode === 0 || TRANSIENT_ERROR.test(cause)) throw new Error(cause);
    // A connection can break at any step, with many messages, so only a schedd that still responds has rejected the job.
    const accepted = (await this.list()).find(({ name }) => name === job.name);
    return accepted ? { id: accepted.id } : { refused: cause };
  }

  async list(): Promise<BatchSystemJobStatus[]> {
    const attributes = ['-attributes', Object.keys(jobAdSchema.shape).join(',')];
    const result = await this.exec(['condor_q', '-constraint', 'isString(GalaxyRun)', '-json', ...attributes]);
    if (result.exitCode !== 0) throw new Error(describeFailure(result));
    const ads = tryParseJsonWithSchema(result.stdout.trim() || '[]', z.array(jobAdSchema));
    if (ads === undefined) throw new Error('condor_q printed an unreadable list of jobs');
    return ads.map((ad) => {
      const state = stateOf(ad);
      const needsRemoval = ad.JobStatus !== STATUS.removed && ad.JobStatus !== STATUS.completed;
      return { id: String(ad.ClusterId), name: ad.GalaxyRun, state, needsRemoval };
    });
  }

  findInEvents(events: string): string | undefined {
    return findSubmittedId(events);
  }

  async explain(
    id: string,
    listed: TerminatedJobRunState | undefined,
    messages: string,
    events = '',
  ): Promise<TerminatedJobRunState> {
    const logged = readLoggedEnd(events, id);
    // The queue may already show a hold or removal of which the log has only the eviction.
    const end = logged?.failure || !listed?.failure ? (logged ?? listed) : listed;
    const noFolder = messages.split('\n').find((line) => line.endsWith(NO_FOLDER_MESSAGE));
    if (noFolder === undefined || end?.isInterrupted)
      return end ?? { is: 'gone', why: 'HTCondor no longer has a record of the job' };
    const remedy =
      "The administrator must share that folder with the HTCondor pool, which must run jobs as the node's user";
    return { is: 'gone', why: `${noFolder}. ${remedy}`, failure: 'unknown_error' };
  }

  /** Removes the job by its name, because its id may belong to another job by now. */
  async cancel(id: string, name?: string): Promise<void> {
    const job = name === undefined ? [id] : ['-constraint', `GalaxyRun == ${JSON.stringify(name)}`];
    await this.exec(['condor_rm', '-reason', OWN_REMOVAL_REASON, ...job]);
  }
}

/**
 * Builds the arguments of condor_submit. Each is one submit command, so no value can add another. The last command of a
 * name counts: the administrator's override the resources, but not the node's required commands.
 */
export function buildSubmitArguments(job: BatchSystemJobSpec): string[] {
  const { cores, memoryMb, gpus } = job;
  const given = (name: string) => job.arguments.findLast((one) => one.startsWith(`${name}=`))?.slice(name.length + 1);
  const path = (text: string) => text.replaceAll('$', () => '$(DOLLAR)');
  const removal = given('periodic_remove');
  return [
    ...['-terse', `batch_name=${job.name}`, 'notification=never', `request_cpus=${Math.ceil(cores)}`],
    ...(memoryMb === undefined ? [] : [`request_memory=${Math.ceil(memoryMb)}`]),
    ...(gpus === 0 ? [] : [`request_gpus=${gpus}`]),
    ...job.arguments,
    ...(job.isBorrowed ? [`priority=${BORROWED_JOB_PRIORITY}`] : []),
    // A nice user comes after all other submitters, but HTCondor cannot combine it with an accounting group.
    ...(job.isBorrowed && given('accounting_group') === undefined ? ['nice_user=true'] : []),
    `periodic_remove=(${HELD_TOO_LONG})${removal === undefined ? '' : ` || (${removal})`}`,
    ...['universe=vanilla', 'getenv=PATH', 'initialdir=/', `MY.GalaxyRun=${JSON.stringify(job.name)}`],
    ...['should_transfer_files=yes', 'when_to_transfer_output=on_exit', 'transfer_output_files=""'],
    ...[`executable=${path(job.script)}`, `error=${path(job.messages)}`],
    ...(job.events === undefined ? [] : [`log=${path(job.events)}`]),
    ...['-queue', '1', '-file', '/dev/null'],
  ];
}

function stateOf(ad: JobAd): JobProcessState {
  if (ad.JobStatus === STATUS.held) {
    const hold = describeHold(ad.HoldReason, ad.HoldReasonCode);
    return awaitsRelease(hold, ad.NumJobStarts) ? { is: 'queued', why: `held: ${shortenReason(ad.HoldReason)}` } : hold;
  }
  if (ad.JobStatus === STATUS.removed) return describeRemoval(ad.RemoveReason);
  if (ad.JobStatus === STATUS.completed) return { is: 'gone', why: 'HTCondor reported that the job has completed' };
  // HTCondor starts an evicted job again. Its supervisor then refuses the used folder, so the node starts a new run.
  if (ad.NumJobStarts > (ad.JobStatus === STATUS.idle ? 0 : 1)) return EVICTED;
  if (ad.JobStatus !== STATUS.idle) return { is: 'running' };
  return { is: 'queued', why: ad.LastRejMatchReason.trim() || 'not matched yet' };
}

/** Returns a command's error. HTCondor's tools print the cause first, and then general advice. */
function describeFailure({ stderr = '', said }: Awaited<ReturnType<ExecCommand>>): string {
  const [cause = ''] = stderr.slice(Math.max(0, stderr.search(/error|failed/i))).split('Extra Info:');
  return cause.replace(/\s+/g, ' ').trim().slice(0, ERROR_CHARS_MAX) || said;
}
