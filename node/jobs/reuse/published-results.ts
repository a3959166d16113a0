/**
 * Finds a published job whose result another job may take. The node fetches the logs of the publishing accounts, as it
 * does for any reader, and compares on its own. No request contains an id, a name or a digest of the user's data.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { mayRead, type UserDataAccessSettings, type UserRequestingDataAccess } from '../../data/sharing/access.js';
import type { SharedItemOwnerLookup } from '../../data/sharing/owners.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { withReasonCode } from '../rules/reuse-reasons.js';
import { OTHER_TOOL } from './equal-runs.js';
import {
  findDifference,
  findObjection,
  hasWithheldJob,
  isHistoryPublished,
  isWhollyPublished,
  JOBS_BY_COMMAND,
  JOBS_BY_DATA,
  JOBS_BY_FINGERPRINT,
  JOBS_BY_TOOL,
  type JobInAccount,
  listCandidates,
  listToolJobs,
  type WantedResult,
} from './originals.js';

export interface PublishedResultsDeps {
  log: Pick<AccountLog, 'view' | 'ownerOf'>;
  owners: Pick<SharedItemOwnerLookup, 'viewWith' | 'refreshPublished'>;
  community: UserDataAccessSettings;
  /** Returns the histories of the running courses that the user attends. */
  listCourseHistories(user: AccountView): Promise<string[]>;
  /** Returns the PeerId of the node that wrote an entry into an account's log. */
  findWriter(account: string, stamp: string): Promise<string | undefined>;
  /** Returns undefined for an unknown or revoked node. */
  findInstitution(peer: string): { name: string; isOwn: boolean } | undefined;
  /** Returns the digest that this node's runs of a job's tool record, if it has that version. */
  findToolDigest(job: JobRecord): string | undefined;
  clock: Clock;
}

export interface PublishedResultsOptions {
  isEnabled: boolean;
  trustedInstitutions: readonly string[];
  histories: readonly string[];
  excludedTools: readonly string[];
  repeatableTools: readonly string[];
}

/** Whether this node's users can take the result of a published job, as far as that job alone decides it. */
export interface ReuseVerdict {
  history: string;
  job: string;
  tool: string;
  version: string;
  /** The number of its first output in the history. */
  hid: number | null;
  /** Null if it can be reused. */
  reason: string | null;
}

export interface PublishedResult extends JobInAccount {
  /** The institution that ran the job. */
  institution: string;
}

/** How many datasets are followed back from a job's inputs. */
const ANCESTORS_MAX = 200;
const INPUT_HISTORIES_MAX = 20;
/** For this long, a failed request is not repeated, so that the jobs of a collection do not each wait for it. */
const PAUSE_MS = 20_000;
/** How long a history that was just published can be overlooked. */
const FRESH_MS = 3000;
const NAME_WAIT_MS = 1000;
const WARNINGS_WAIT_MS = 15_000;

const VERDICTS_PER_HISTORY_MAX = 2000;

const UNPUBLISHED = withReasonCode('unpublished', 'It is not published for everyone, or does not exist.');
const NO_RESPONSE = withReasonCode('unreachable', 'The nodes that have it did not respond.');
const LOCAL_OWNER = 'Its owner is local-only, so only local-only users of that institution can reuse its results.';
const NO_JOB = withReasonCode(
  'no-job',
  'It has no successful job of this tool whose inputs and outputs are all published, unrestricted and not deleted.',
);
const NO_HISTORY = withReasonCode(
  'no-history',
  "No input came from a published history, and neither reuse.histories nor a course of the job's owner lists one.",
);
const WITHHELD_JOB = withReasonCode('withheld', 'has an input or output that is deleted, restricted or not published');
const WITHHELD_JOBS =
  'Some of its jobs cannot be reused, because an input or output is deleted, restricted or not published.';
export const EXCLUDED_TOOL = withReasonCode('excluded', 'the tool is in reuse.excludedTools');

export class PublishedResults {
  private readonly failures = new LruCache<string, { until: number; reason: string }>(1000);
  private refresh: { until: number; done: Promise<void> } | undefined;

  constructor(
    private readonly deps: PublishedResultsDeps,
    private readonly options: PublishedResultsOptions,
  ) {}

  get isEnabled(): boolean {
    return this.options.isEnabled;
  }

  isExcluded(tool: string): boolean {
    return this.options.excludedTools.some((id) => id === tool || id === stripToolIdVersion(tool));
  }

  isDeclared({ tool, toolVersion }: Pick<JobRecord, 'tool' | 'toolVersion'>): boolean {
    return this.options.repeatableTools.includes(`${stripToolIdVersion(tool)}/${toolVersion}`);
  }

  /** Returns a matching result, or else a reason for each history that was searched. */
  find(wanted: WantedResult, signal: AbortSignal): Promise<PublishedResult | string[]> {
    return this.visit(wanted, signal, (view, history) => this.search(view, history, wanted));
  }

  /** Like `find`, but compares only the tool and the digest of the inputs, which needs none of their files. */
  findByData(own: JobInAccount, data: string, signal: AbortSignal): Promise<JobInAccount | string[]> {
    return this.visit(own, signal, async (view, history) => {
      const first = await listCandidates(view, JOBS_BY_DATA, {
        history,
        tool: own.job.tool,
        fingerprint: { data },
      }).next();
      return first.done
        ? withReasonCode('no-job', 'It has no reusable job of this tool with the same inputs.')
        : first.value;
    });
  }

  private async visit<T extends JobInAccount>(
    wanted: JobInAccount,
    signal: AbortSignal,
    search: (view: AccountView, history: string) => Promise<T | string>,
  ): Promise<T | string[]> {
    const reasons = new Map<string, string>();
    const lists = [
      () => this.deps.listCourseHistories(wanted.view),
      () => this.options.histories,
      () => this.listInputHistories(wanted),
    ];
    for (const list of lists) {
      for (const history of await list()) {
        signal.throwIfAborted();
        const view = reasons.get(history) ?? (await this.open(history, { view: wanted.view, admin: false }));
        const found = typeof view === 'string' ? view : await search(view, history);
        if (typeof found !== 'string') return found;
        reasons.set(history, found);
      }
    }
    if (reasons.size > 0) return Array.from(reasons, ([history, reason]) => `History ${history}: ${reason}`);
    return [NO_HISTORY];
  }

  /** Whether the result may still be taken. Its files may have taken long to arrive. */
  async confirm({ job }: PublishedResult, wanted: WantedResult): Promise<boolean> {
    const view = await this.open(job.history, { view: wanted.view, admin: false });
    const now = typeof view === 'string' ? undefined : view.get('job', job.id);
    if (typeof view === 'string' || now === undefined || now.outcome?.result !== job.outcome?.result) return false;
    return isWhollyPublished({ view, job: now }) && typeof (await this.judge({ view, job: now }, wanted)) !== 'string';
  }

  auditReuse({ view, job }: PublishedResult, actor: string): void {
    if (actor !== view.account) this.deps.community.onRead?.({ actor, owner: view.account, kind: 'job', id: job.id });
  }

  /** Leaves a history out of the searches for a while, and returns the reason. */
  pause(history: string, reason = NO_RESPONSE, ms = PAUSE_MS): string {
    this.failures.set(history, { until: this.deps.clock.monotonic() + ms, reason });
    return reason;
  }

  /** Returns the name of a history while it is published. Jobs do not store it, as it must go with an erased account. */
  async findName(history: string, reader: UserRequestingDataAccess): Promise<string | undefined> {
    let name: string | undefined;
    const lookup = this.open(history, reader).then((view) => {
      if (typeof view !== 'string') name = view.get('history', history)?.name;
    });
    await waitAtMost(this.deps.clock, NAME_WAIT_MS, lookup);
    return name;
  }

  /** Tells an administrator what keeps this node from reusing the results of these histories. */
  async listWarnings(histories: readonly string[]): Promise<string[]> {
    const { clock, community } = this.deps;
    const reasons = new Map(histories.map((history) => [history, NO_RESPONSE]));
    const inspect = async (history: string) => {
      const view = await this.open(history, { view: undefined, admin: true });
      if (typeof view === 'string') reasons.set(history, view);
      else if (await hasWithheldJob(view, history)) reasons.set(history, WITHHELD_JOBS);
      else if (community.isLocalOnly(view.account)) reasons.set(history, LOCAL_OWNER);
      else reasons.delete(history);
    };
    await waitAtMost(clock, WARNINGS_WAIT_MS, Promise.all(histories.map(inspect)));
    const warnings = Array.from(reasons, ([history, reason]) => `History ${history}: ${reason}`);
    if (histories.length > 0 && !this.isEnabled)
      warnings.push("This node's users reuse nothing, because reuse.enabled is off.");
    return warnings;
  }

  /** Judges each job of these histories that the reader may see, before anybody asks for it. */
  async listVerdicts(histories: readonly string[], reader: UserRequestingDataAccess): Promise<ReuseVerdict[]> {
    const verdicts = new Map(histories.map((history): [string, ReuseVerdict[]] => [history, []]));
    const inspect = async (history: string) => {
      const view = await this.open(history, reader);
      if (typeof view === 'string') return;
      const seesWithheld = reader.admin || reader.view?.account === view.account;
      const slices = new EventLoopYielder('checking published results');
      for (const job of (await listToolJobs(view, history)).slice(0, VERDICTS_PER_HISTORY_MAX)) {
        if (slices.isDue()) await slices.pause();
        const objection = await this.findStandingObjection({ view, job });
        if (objection === WITHHELD_JOB && !seesWithheld) continue;
        const [output = ''] = Object.values(job.outputs);
        const [collection = ''] = Object.values(job.outputCollections ?? {});
        const hid = (view.get('dataset', output) ?? view.get('collection', collection))?.hid ?? null;
        const reason = objection === undefined ? null : `It ${objection}.`;
        verdicts.get(history)?.push({ history, job: job.id, tool: job.tool, version: job.toolVersion, hid, reason });
      }
    };
    await waitAtMost(this.deps.clock, WARNINGS_WAIT_MS, Promise.all(histories.map(inspect)));
    return [...verdicts.values()].flat();
  }

  private async findStandingObjection(original: JobInAccount): Promise<string | undefined> {
    const { job } = original;
    if (!isWhollyPublished(original)) return WITHHELD_JOB;
    if (this.isExcluded(job.tool)) return `cannot be reused, because ${EXCLUDED_TOOL}`;
    const objection = findObjection(original, this.isDeclared(job));
    if (objection !== undefined) return objection;
    if (this.deps.findToolDigest(job) !== job.outcome?.digests?.tool) return OTHER_TOOL;
    const trusted = await this.judgeOrigin(original, false);
    return typeof trusted === 'string' ? trusted : undefined;
  }

  private async search(view: AccountView, history: string, wanted: WantedResult): Promise<PublishedResult | string> {
    const like = { history, tool: wanted.job.tool, fingerprint: wanted.fingerprint };
    // Only the first group can have a match. The others give the most similar job, to explain why there is none.
    for (const group of [JOBS_BY_FINGERPRINT, JOBS_BY_DATA, JOBS_BY_COMMAND, JOBS_BY_TOOL]) {
      let reason: string | undefined;
      for await (const candidate of listCandidates(view, group, like)) {
        const verdict = await this.judge(candidate, wanted);
        if (typeof verdict !== 'string') return verdict;
        reason ??= `Its job ${candidate.job.id} ${verdict}.`;
        if (group !== JOBS_BY_FINGERPRINT) break;
      }
      if (reason !== undefined) return reason;
    }
    return NO_JOB;
  }

  private async judge(original: JobInAccount, wanted: WantedResult): Promise<PublishedResult | string> {
    const isLocalOnly = this.deps.community.isLocalOnly(wanted.view.account);
    return findDifference(original, wanted) ?? this.judgeOrigin(original, isLocalOnly);
  }

  private async judgeOrigin({ view, job }: JobInAccount, isForLocalOnly: boolean): Promise<PublishedResult | string> {
    const { community, findInstitution, findWriter } = this.deps;
    // The node that recorded the outcome could have named any executor.
    const writer = await findWriter(view.account, view.stampOf?.('job', job.id, 'outcome') ?? '');
    const [ran, recorded] = [job.outcome?.executor, writer].map((peer) => (peer ? findInstitution(peer) : undefined));
    if (ran === undefined || recorded === undefined)
      return withReasonCode('unknown-node', 'was run or recorded by a node that is unknown or was revoked');
    const others = [ran, recorded].filter(({ isOwn }) => !isOwn);
    if (isForLocalOnly && (others.length > 0 || community.isForeign(view.account)))
      return withReasonCode(
        'local-only',
        'belongs to another institution, and a local-only account reuses results only within its own',
      );
    const untrusted = others.find(({ name }) => !this.options.trustedInstitutions.includes(name));
    if (untrusted === undefined) return { view, job, institution: ran.name };
    const verb = untrusted === ran ? 'ran' : 'was recorded';
    return withReasonCode('untrusted', `${verb} at ${untrusted.name}, which is not in reuse.trustedInstitutions`);
  }

  /** Returns the current view of a published history's account, or why there is none. */
  private async open(history: string, reader: UserRequestingDataAccess): Promise<AccountView | string> {
    const { owners, community, clock } = this.deps;
    const failure = this.failures.get(history);
    if (failure && failure.until > clock.monotonic()) return failure.reason;
    try {
      const view = await owners.viewWith(history);
      // Lookups of unknown ids have a limit that all readers of this node share.
      if (view === undefined) return this.pause(history, UNPUBLISHED, FRESH_MS);
      const record = view.get('history', history);
      return record && isHistoryPublished(view, history) && mayRead(reader, view, record, community)
        ? view
        : UNPUBLISHED;
    } catch (error) {
      if (!isDomainError(error)) throw error;
      if (error.code === 'placement/forbidden')
        return withReasonCode('placement', "Its owner's placement rules keep it from this node.");
      return this.pause(history);
    }
  }

  /**
   * Lists the published histories that the job's inputs came from. Asking for the owner of a dataset would name an
   * input, so if this node's logs do not have it, those of all publishing accounts are fetched.
   */
  private async listInputHistories(wanted: JobInAccount): Promise<string[]> {
    const { log, owners, community, clock } = this.deps;
    const { histories, originals } = traceInputs(wanted);
    const isLocalOnly = community.isLocalOnly(wanted.view.account);
    const resolve = async () => {
      for (const id of originals) {
        const account = await log.ownerOf(id);
        if (account === undefined) continue;
        originals.delete(id);
        const view = await log.view(account, { inPassing: true });
        const history = view.get('dataset', id)?.history;
        if (history === undefined || !isHistoryPublished(view, history)) continue;
        if (!isLocalOnly || !community.isForeign(account)) histories.add(history);
      }
    };
    await resolve();
    if (originals.size > 0 && !isLocalOnly) {
      if (this.refresh === undefined || this.refresh.until <= clock.monotonic())
        this.refresh = { until: clock.monotonic() + PAUSE_MS, done: owners.refreshPublished() };
      await this.refresh.done;
      await resolve();
    }
    return [...histories].slice(0, INPUT_HISTORIES_MAX);
  }
}

/** Follows a job's inputs back through its account, to published histories and to originals in other accounts. */
function traceInputs({ view, job }: JobInAccount): { histories: Set<string>; originals: Set<string> } {
  const [histories, originals, ancestors] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const jobs = new Set<string>();
  const follow = (id: string | undefined) => {
    if (id !== undefined && ancestors.size < ANCESTORS_MAX) ancestors.add(id);
  };
  for (const { id } of listJobInputDatasets(view, job)) follow(id);
  for (const id of ancestors) {
    const record = view.get('dataset', id);
    if (record === undefined) {
      originals.add(id);
      continue;
    }
    if (isHistoryPublished(view, record.history)) histories.add(record.history);
    for (const source of [record.copiedFrom, record.firstOriginal, record.derivedFrom]) follow(source);
    const producer = record.job === undefined || jobs.has(record.job) ? undefined : view.get('job', record.job);
    if (producer === undefined) continue;
    jobs.add(producer.id);
    if (producer.outcome?.reusedFrom) histories.add(producer.outcome.reusedFrom.history);
    for (const read of Object.keys(producer.outcome?.inputBlobs ?? {})) follow(read);
  }
  return { histories, originals };
}
