/**
 * The jobs that the sponsor has assigned to this volunteer. The node's lender and job manager run them; this file adds
 * the owner's limits and the delivery to the sponsor. A run is known from its assignment until its outcome is
 * acknowledged, it is returned, or the sponsor recalls it.
 */

import type { JobOutcome } from '../../protocol/account/entries.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { LendingRejection } from '../../protocol/calls/lending.js';
import {
  PROBE_ACCOUNT,
  type VolunteerAssignment,
  type VolunteerJobKind,
  type VolunteerRunRef,
  type VolunteerShortage,
  volunteerGaveUpCall,
  volunteerResultCall,
} from '../../protocol/calls/volunteer.js';
import { extractBlobIds } from '../../protocol/log/blob-needs.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { formatDuration } from '../../protocol/runtime/text/amounts.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../protocol/wire/limits.js';
import { measureFolderBytes } from '../jobs/handler/full-disk.js';
import type { HomeNodeJobReportClient } from '../jobs/handover/outbox.js';
import { returnJobToBorrower } from '../jobs/lending/job-side.js';
import type { JobSlotLender } from '../jobs/lending/lender.js';
import type { JobManager } from '../jobs/manager.js';
import { readDiscoveredOutputList } from '../jobs/outputs/discovered-list.js';
import type { TrackedJob } from '../jobs/queue/tracked.js';
import { listLentJobInputFiles, sumFileSizes } from '../jobs/rules/loan.js';
import { checkWorkDigest } from '../jobs/volunteers/work-digest.js';
import type { RunFileNeeds, VolunteerFileCache } from './cache.js';
import type { SponsorLink } from './link.js';
import type { VolunteerCapacity } from './options.js';
import type { RunProcesses, RunProcessFinder } from './processes.js';
import {
  checkFreeResources,
  checkOwnerLimits,
  type GrantedResources,
  grantResources,
  type RunMemory,
  type RunResources,
  type ScarceResource,
  selectRunsOverMemory,
} from './resources.js';
import type { VolunteerSupply } from './supply/supply.js';

export interface VolunteerRunsDeps {
  /** The job manager is built later, because it calls this service. */
  jobs(): Pick<JobManager, 'jobSide' | 'running' | 'abandon' | 'runFolder'>;
  lender(): Pick<JobSlotLender, 'slot' | 'offer' | 'recall'>;
  cache(): Pick<VolunteerFileCache, 'roomBytes' | 'isOverfull' | 'use' | 'sweep'>;
  link: Pick<SponsorLink, 'call' | 'untilConnected' | 'fetchInput'>;
  blobs: Pick<BlobStore, 'read' | 'size'>;
  supplier: Pick<VolunteerSupply, 'check'>;
  /** Undefined for an executor that starts no processes. */
  findProcesses: RunProcessFinder | undefined;
  clock: Clock;
  /** Shows a sentence to the owner. */
  notify(text: string): void;
}

export interface VolunteerRunsOptions {
  sponsor: string;
  capacity: VolunteerCapacity;
  /** This machine's folders and name, which may appear in outputs. */
  folders: string[];
  host: string;
}

export interface VolunteerRunSummary extends VolunteerRunRef {
  tool: string;
  cores: number;
  state: 'fetching inputs' | 'running' | 'paused' | 'sending outputs';
  /** Unix milliseconds. */
  acceptedAt: number;
}

interface Run extends VolunteerRunRef {
  account: string;
  tool: string;
  kind: VolunteerJobKind;
  resources: GrantedResources & RunResources;
  memory: RunMemory;
  inputs: { blob: string; size: number }[];
  inputBlobs: ReadonlySet<string>;
  acceptedAt: number;
  isAccepting: boolean;
  workBytes: number;
  outputs?: Set<string>;
  /** Why the volunteer is returning the job. */
  returned?: string;
  lacks?: ScarceResource;
  isPaused?: boolean;
}

/** The sponsor answers `result` slowly, so these calls must leave streams for the reports. */
const RESULT_CALLS_MAX = LIBP2P_PROTOCOL_LIMITS.volunteer.outboundStreamsMax - 2;
const NOTICES_MAX = 1000;

export class VolunteerRuns implements HomeNodeJobReportClient, RunFileNeeds {
  /** Emits when a run has ended. */
  readonly ends = new Listeners();
  /** Emits when a run has been accepted. */
  readonly starts = new Listeners();
  private readonly runs = new Map<string, Run>();
  private readonly resultCalls = new Semaphore(RESULT_CALLS_MAX);
  private readonly shownNotices = new Set<string>();

  constructor(
    private readonly deps: VolunteerRunsDeps,
    private readonly options: VolunteerRunsOptions,
  ) {}

  /** Returns why such a job could not run here even if no other did, or undefined. */
  probe(kind: VolunteerJobKind): LendingRejection | undefined {
    const { sponsor, capacity } = this.options;
    const rejection = (kind.resources && checkOwnerLimits(kind.resources, capacity)) ?? this.deps.supplier.check(kind);
    if (rejection) return rejection;
    const { resources: _, ...query } = kind;
    const response = this.deps.lender().slot(sponsor, { ...query, files: [] });
    return 'refusal' in response ? this.show(kind, response.refusal) : undefined;
  }

  /** Accepts a job unless there is a `pause`. Returns a rejection, or undefined once the job is stored on disk. */
  async assign(assignment: VolunteerAssignment, pause: string | undefined): Promise<LendingRejection | undefined> {
    const { account, attempt, records, toolDigest } = assignment;
    const { id: job, tool, toolVersion, toolCode, references } = records.job;
    const { sponsor, capacity } = this.options;
    const cache = this.deps.cache();
    const others = this.list();
    const known = this.runs.get(job);
    if (known?.attempt === attempt && !known.isAccepting) return undefined;
    if (known !== undefined) return { of: 'busy', reason: 'it still has an earlier run of this job' };
    if (pause !== undefined) return { of: 'busy', reason: pause };
    const resources = grantResources(assignment.resources, capacity);
    const kind = { tool, toolVersion, toolDigest, toolCode, references };
    const inputs = listLentJobInputFiles(records);
    const occupying = others
      .filter((run) => this.isOccupying(run))
      .map(({ resources: { cores }, memory }) => ({ cores, memoryMb: Math.max(memory.reservedMb, memory.usedMb) }));
    const rejection =
      checkOwnerLimits(assignment.resources, capacity) ??
      checkFreeResources(resources, occupying, capacity) ??
      this.deps.supplier.check(kind) ??
      this.checkSpace(inputs);
    if (rejection !== undefined) return rejection;
    const limitMb = assignment.resources.memoryMb ?? capacity.memoryMb;
    const { announcedMemoryMb = resources.memoryMb } = assignment;
    const acceptedAt = this.deps.clock.now();
    const run: Run = {
      job,
      attempt,
      account,
      tool,
      kind,
      resources: { ...resources, memoryMb: limitMb, announcedMemoryMb },
      memory: { usedMb: 0, reservedMb: resources.memoryMb, limitMb },
      inputs,
      inputBlobs: new Set(inputs.map(({ blob }) => blob)),
      acceptedAt,
      isAccepting: true,
      workBytes: 0,
    };
    this.runs.set(job, run);
    try {
      cache.use(inputs.map(({ blob }) => blob));
      if (cache.isOverfull) await cache.sweep();
      // The sponsor is the only peer, so there is no lease to check.
      const refusal =
        (await checkWorkDigest(this.deps.jobs().jobSide, assignment)) ??
        (await this.deps.lender().offer(sponsor, { ...assignment, lease: '' }));
      if (refusal) return this.show(kind, refusal);
      if (account !== PROBE_ACCOUNT) this.deps.notify(`Started a job of ${tool}.`);
      this.starts.tell();
      if (run.returned !== undefined) await this.giveBack(run, run.returned);
      return undefined;
    } finally {
      run.isAccepting = false;
    }
  }

  /** Kills a run, or drops its outcome, because the sponsor no longer wants it. */
  async recall({ job, attempt }: VolunteerRunRef): Promise<void> {
    const run = this.runs.get(job);
    if (run?.attempt !== attempt) return;
    if (run.account !== PROBE_ACCOUNT && this.isOccupying(run))
      this.deps.notify(`The sponsor has recalled a job of ${run.tool}.`);
    if (this.itemOf(run) === undefined) await this.deps.jobs().abandon(job);
    else await this.deps.lender().recall(this.options.sponsor, run);
    this.ends.tell();
  }

  /** Returns all jobs that have not ended to the sponsor. `reason` is a clause. */
  async returnAll(reason: string): Promise<void> {
    await Promise.all(this.list().map((run) => this.giveBack(run, reason)));
  }

  /**
   * Pauses or resumes the running tools, and returns whether that changed any. A pause must be repeated, for tools
   * and processes that were just starting.
   */
  setPaused(isWanted: boolean): boolean {
    let hasChanged = false;
    for (const { run, processes } of this.listProcesses(({ isPaused = false }) => isWanted || isPaused)) {
      const isPaused = processes?.setPaused(isWanted) ?? false;
      if (isPaused === (run.isPaused ?? false)) continue;
      run.isPaused = isPaused;
      hasChanged = true;
      if (this.isOccupying(run)) this.deps.notify(`${isPaused ? 'Paused' : 'Resumed'} a job of ${run.tool}.`);
    }
    return hasChanged;
  }

  /** Keeps the runs' processes within the owner's cores, and returns jobs until the others fit into the memory. */
  async enforceProcessLimits(): Promise<void> {
    for (const { run, processes } of this.listProcesses((run) => this.isOccupying(run) && !run.isPaused)) {
      await processes?.restrain();
      const { memory } = run;
      const usedMb = (await processes?.measureMemoryMb(memory.reservedMb)) ?? 0;
      // The run may have ended for lack of memory during the measurement.
      if (run.lacks === undefined) memory.usedMb = processes?.hasMemoryKill() ? memory.limitMb + 1 : usedMb;
    }
    const occupying = this.list().filter((run) => this.isOccupying(run));
    for (const run of selectRunsOverMemory(occupying, this.options.capacity.memoryMb))
      await this.giveBack(run, markShortage(run, 'memory'));
  }

  /** Measures the files of the running jobs, and returns the largest job if the runs need more space than there is. */
  async enforceDiskLimit(): Promise<void> {
    for (const { run, folder, processes } of this.listProcesses((run) => this.isOccupying(run) && !run.isPaused))
      run.workBytes = ((await processes?.measureUnnamedFileBytes()) ?? 0) + (await measureFolderBytes(folder));
    if (this.deps.cache().roomBytes >= 0) return;
    const [largest] = this.list()
      .filter((run) => this.isOccupying(run))
      .sort((a, b) => b.workBytes - a.workBytes);
    if (largest) await this.giveBack(largest, markShortage(largest, 'disk space'));
  }

  /** Records that a run has ended by itself for lack of a resource. The job manager returns it. */
  recordShortage(job: string, resource: ScarceResource): void {
    const run = this.runs.get(job);
    if (run === undefined || run.returned !== undefined) return;
    run.returned = markShortage(run, resource);
    if (resource === 'memory') run.memory.usedMb = run.memory.limitMb;
  }

  /** Forgets all runs, after the job manager has stopped. */
  clear(): void {
    this.runs.clear();
  }

  resourcesOf(job: string): (GrantedResources & RunResources) | undefined {
    return this.runs.get(job)?.resources;
  }

  listKinds(): VolunteerJobKind[] {
    return this.list().map(({ kind }) => kind);
  }

  summarise(): VolunteerRunSummary[] {
    return this.list().map((run) => {
      const { job, attempt, tool, resources, acceptedAt, isAccepting } = run;
      const phase = this.itemOf(run)?.phase ?? (isAccepting ? 'waiting' : 'ending');
      const active = run.isPaused ? 'paused' : 'running';
      const state = phase === 'waiting' ? 'fetching inputs' : phase === 'ending' ? 'sending outputs' : active;
      return { job, attempt, tool, cores: Math.ceil(resources.cores), state, acceptedAt };
    });
  }

  needsFile(blob: string): boolean {
    return this.list().some(({ inputBlobs, outputs }) => inputBlobs.has(blob) || outputs?.has(blob));
  }

  files(): Map<string, number> {
    const files = new Map<string, number>();
    for (const { inputs, outputs = [] } of this.list()) {
      for (const { blob, size } of inputs) files.set(blob, size);
      for (const blob of outputs) files.set(blob, this.deps.blobs.size(blob) ?? 0);
    }
    return files;
  }

  isStoring(): boolean {
    const isEnding = (run: Run) => !run.isAccepting && (this.itemOf(run)?.phase ?? 'ending') === 'ending';
    return this.list().some((run) => run.outputs === undefined && isEnding(run));
  }

  workBytes(): number {
    return this.list().reduce((sum, run) => sum + (this.isOccupying(run) ? run.workBytes : 0), 0);
  }

  /** Fetches an input for as long as a run needs it. */
  async fetchInput(blob: string, size: number | undefined, signal: AbortSignal): Promise<void> {
    const unwanted = new AbortController();
    const check = () => {
      if (signal.aborted || !this.needsFile(blob)) unwanted.abort(new Error('the input is no longer needed'));
    };
    const release = this.ends.add(check);
    signal.addEventListener('abort', check);
    try {
      await this.deps.link.fetchInput(blob, size, unwanted.signal);
    } finally {
      release();
      signal.removeEventListener('abort', check);
    }
  }

  async deliver(_account: string, outcome: JobOutcome, signal: AbortSignal): Promise<void> {
    const { link, blobs, cache, notify } = this.deps;
    const run = this.runs.get(outcome.id);
    if (run?.attempt !== outcome.attempt) return;
    // The sponsor reads the same list, and runs the job again if it is damaged.
    const found = await readDiscoveredOutputList(blobs, outcome).catch(() => undefined);
    run.outputs = extractBlobIds(JSON.stringify([outcome, found]));
    cache().use(run.outputs);
    const request = { outcome, folders: this.options.folders, host: this.options.host };
    for (let isDone = false; !isDone;) {
      if (!this.list().includes(run)) return;
      await link.untilConnected(signal);
      ({ isDone } = await this.resultCalls.run(() => link.call(volunteerResultCall, request, signal)));
    }
    if (this.runs.get(run.job) === run) this.runs.delete(run.job);
    const time = formatDuration(outcome.endedAt - (outcome.startedAt ?? outcome.endedAt));
    if (run.account !== PROBE_ACCOUNT)
      notify(`A job of ${run.tool} ${outcome.state === 'ok' ? 'finished' : 'failed'} after ${time}.`);
    this.ends.tell();
  }

  async gaveUp(_account: string, job: string, given: string, signal: AbortSignal): Promise<void> {
    const run = this.runs.get(job);
    // The call names no attempt, so a late repetition could end a newer run. The next report omits the run anyway.
    if (run === undefined) return;
    // Without a cluster, the job manager sets this only for outputs that it has no space for.
    if (this.itemOf(run)?.returnReason !== undefined) this.recordShortage(job, 'disk space');
    const reason = run.returned ?? given;
    const shortage = this.measureShortage(run);
    this.deps.notify(`Returned a job of ${run.tool}: ${reason.replace(/\.$/, '')}.`);
    await this.deps.link.call(volunteerGaveUpCall, { job, reason, shortage }, signal).catch(() => {});
  }

  /** Returns what the run had, or was seen to use if that is more. Its folder must have been removed. */
  private measureShortage({ lacks, memory, workBytes, inputs }: Run): VolunteerShortage | undefined {
    if (lacks === 'memory') return { memoryMb: Math.ceil(memory.usedMb) };
    return lacks && { diskBytes: sumFileSizes(inputs) + Math.max(workBytes, this.deps.cache().roomBytes) };
  }

  /** Lists the selected runs that have started. */
  private listProcesses(
    isSelected: (run: Run) => boolean,
  ): { run: Run; folder: string; processes: RunProcesses | undefined }[] {
    const started = this.list().flatMap((run) => {
      const folder = this.deps.jobs().runFolder(run.job);
      return folder !== undefined && isSelected(run) ? [{ run, folder }] : [];
    });
    const found = this.deps.findProcesses?.(started.map(({ folder }) => folder));
    return started.map((one) => ({ ...one, processes: found?.get(one.folder) }));
  }

  /** Lists the runs, after forgetting those that the job manager has dropped. */
  private list(): Run[] {
    if (this.runs.size === 0) return [];
    const running = this.deps.jobs().running();
    const undelivered = new Set(running.map(({ job }) => job));
    for (const run of this.runs.values())
      if (!run.isAccepting && !undelivered.has(run.job) && this.itemOf(run) === undefined) this.runs.delete(run.job);
    return [...this.runs.values()];
  }

  private itemOf({ job }: Run): TrackedJob | undefined {
    return this.deps.jobs().jobSide.keeper.get(job);
  }

  /** Whether the run has or awaits its cores. They are free as soon as the tool has ended or is being killed. */
  private isOccupying(run: Run): boolean {
    const item = this.itemOf(run);
    return item === undefined ? run.isAccepting : item.phase !== 'ending' && item.unwanted === undefined;
  }

  private async giveBack(run: Run, reason: string): Promise<void> {
    if (!this.isOccupying(run)) return;
    run.returned = reason;
    const jobs = this.deps.jobs();
    const item = this.itemOf(run);
    if (item === undefined) return;
    if (jobs.jobSide.keeper.dispatcher.holds(run.job)) await jobs.abandon(run.job);
    else returnJobToBorrower(jobs.jobSide, item, reason);
  }

  private checkSpace(inputs: Run['inputs']): LendingRejection | undefined {
    const needed = this.files();
    if (sumFileSizes(inputs.filter(({ blob }) => !needed.has(blob))) <= this.deps.cache().roomBytes) return undefined;
    return { of: 'job', reason: 'it does not have enough disk space for the inputs' };
  }

  /** Tells the owner of a tool that cannot run although nothing is left to install. */
  private show(kind: VolunteerJobKind, rejection: LendingRejection): LendingRejection {
    if (rejection.of !== 'tool') return rejection;
    const notice = `This machine takes no jobs of ${kind.tool} for now: ${rejection.reason.replace(/\.$/, '')}.`;
    if (!this.shownNotices.has(notice) && this.shownNotices.size < NOTICES_MAX) {
      this.shownNotices.add(notice);
      this.deps.notify(notice);
    }
    return rejection;
  }
}

/** Returns the reason for returning the run. */
function markShortage(run: Run, resource: ScarceResource): string {
  run.lacks = resource;
  return `the job needs more ${resource} than it allows`;
}
