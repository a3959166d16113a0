/**
 * This folder is a sponsor's side of volunteers: machines that run this node's jobs without being members (decision
 * 109). This file connects the parts, and handles a volunteer's calls. Every call is denied unless the caller is
 * enrolled, and a volunteer can read only the inputs of its current jobs.
 */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { LinkSpeeds } from '../../../protocol/blobs/link-speeds.js';
import type {
  VolunteerReport,
  VolunteerReportResponse,
  VolunteerShortage,
  VolunteerStanding,
} from '../../../protocol/calls/volunteer.js';
import {
  BackgroundTasks,
  type LifecycleService,
  ServiceLifecycleManager,
} from '../../../protocol/runtime/lifecycle.js';
import type { Random } from '../../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { OLDEST_SUPPORTED_PEER_VERSION } from '../../../protocol/wire/versions.js';
import type { JobPoolSide } from '../lending/job-side.js';
import type { JobSlotLender } from '../lending/lender.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import type { ComparedRun, RunMachine } from '../rules/result-comparison.js';
import { VolunteerAssigner } from './assigner.js';
import { ResultAudits } from './audits.js';
import { VolunteerChecks } from './checks.js';
import { checkVolunteerRelease, describeOutdatedVolunteer, isOutdatedRelease } from './compatibility.js';
import { sponsorErrors } from './errors.js';
import { type VolunteerClient, VolunteerPresence } from './presence.js';
import { VolunteerProbes } from './probes.js';
import { type VolunteerRecord, VolunteerRegistry } from './registry.js';
import { VolunteerRuns } from './runs.js';
import { VolunteerTrials } from './trials.js';
import { type ResultWarning, ResultWarnings } from './warnings.js';

export interface VolunteerSponsorDeps {
  side: JobPoolSide;
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  blobs: Pick<BlobStore, 'put' | 'read' | 'room' | 'keep'>;
  client: VolunteerClient;
  rules: {
    /** Returns why the volunteers of the node `sponsor` may not see the job, by the rules of its data's owners. */
    whyNot(view: AccountView, job: JobRecord, sponsor: string): Promise<string | undefined>;
    whyKept(tool: string): string | undefined;
  };
  /** Subscribes to events that may withdraw consent, such as a new placement rule or an opt-out. */
  onRulesChange(listener: () => void): () => void;
  groupsOf(account: string): string[];
  warn(warning: ResultWarning): Promise<void>;
  nodeName(): string;
  /** Describes this node's machine, whose traces in an output a check ignores. */
  machine(): RunMachine;
  isDraining(): boolean;
  /** Unlike `isDraining`, this is false for a node that only goes offline. */
  isLeaving(): boolean;
  random: Random;
}

export interface VolunteerSponsorOptions {
  storeId: string;
  release: string;
  checkEvery: number;
}

export interface VolunteerStatus
  extends Pick<VolunteerRecord, 'peer' | 'name' | 'group' | 'enrolledAt' | 'checks' | 'jobs' | 'coreSeconds'> {
  standing: VolunteerStanding;
  /** The release that it ran at its last contact, if that is known. */
  release: string | undefined;
  /** Whether that release is too old to be admitted. */
  isOutdated: boolean;
  /** Why it gets no jobs, if it is suspended, outdated or paused. */
  reason: string | undefined;
  isConnected: boolean;
  cores: number;
  running: number;
  /** The tools that it no longer gets, because its results differ and nobody knows whose fault that is. */
  barredTools: string[];
  /** The tools in which it has differed, and of which all its results are checked. */
  doubtedTools: string[];
  /** Whether this node is still checking results that it had accepted from the machine. */
  isAudited: boolean;
}

const NO_CONSENT_FROM_HOME = 'its home node does not allow volunteers to run it';

export class VolunteerSponsor implements LifecycleService {
  readonly registry: VolunteerRegistry;
  readonly assigner: VolunteerAssigner;
  /** Set once this node lends slots. */
  lender: Pick<JobSlotLender, 'confirmConsent'> | undefined;
  private readonly presence: VolunteerPresence;
  private readonly background: BackgroundTasks;
  private readonly trials: VolunteerTrials;
  private readonly probes: VolunteerProbes;
  private readonly checks: VolunteerChecks;
  private readonly runs: VolunteerRuns;
  private readonly warnings: ResultWarnings;
  private readonly audits: ResultAudits;
  private readonly parts: ServiceLifecycleManager;
  private readonly releases: (() => void)[] = [];
  private isActive = false;

  constructor(
    private readonly deps: VolunteerSponsorDeps,
    private readonly options: VolunteerSponsorOptions,
  ) {
    const { clock, logger } = deps.side;
    this.registry = new VolunteerRegistry({ ...deps, clock, logger }, options);
    this.presence = new VolunteerPresence({ clock });
    this.background = new BackgroundTasks({ log: logger });
    const shared = {
      ...deps,
      registry: this.registry,
      presence: this.presence,
      speeds: new LinkSpeeds(clock),
      background: this.background,
      whyForbidden: (item: TrackedJob) => this.whyForbidden(item),
      whyNotDeliver: (item: TrackedJob) => this.whyNotDeliver(item),
    };
    this.trials = new VolunteerTrials(shared);
    this.probes = new VolunteerProbes({ ...shared, trials: this.trials });
    const { trials, probes } = this;
    this.checks = new VolunteerChecks({ ...shared, trials, probes, onChange: () => this.runs.look() }, options);
    this.runs = new VolunteerRuns({
      ...shared,
      trials,
      checks: this.checks,
      canStartElsewhere: (claim, job) => this.assigner.canStartElsewhere(claim, job),
    });
    this.assigner = new VolunteerAssigner({ ...shared, probes, runs: this.runs });
    probes.ends.add(() => this.runs.look());
    this.warnings = new ResultWarnings({ ...shared, send: deps.warn, clock, logger });
    this.audits = new ResultAudits({ ...shared, warnings: this.warnings });
    this.parts = new ServiceLifecycleManager({ log: logger });
    // Set before the job manager starts, because a check from before a restart may end at once.
    deps.side.jobs.atVolunteers.supervisor = {
      placeLoan: (item) => this.assigner.placeLoan(item),
      recall: (claim) => this.runs.recall(claim),
      review: (claim, outcome) => this.checks.review(claim, outcome),
      readConsole: ({ item, run }, log, range) =>
        deps.client.readConsole(run.peer, item.job, log, range).catch(() => undefined),
    };
  }

  async start(): Promise<void> {
    await this.registry.start();
    if (this.registry.list().length > 0) await this.activate();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
    for (const trial of this.trials.list()) trial.release();
    await this.parts.stop();
  }

  /** Whether a peer may connect: a machine that has enrolled, or any while an invitation is open. */
  admits(peer: string): boolean {
    return this.registry.get(peer) !== undefined || this.registry.openInvitations().length > 0;
  }

  /** Returns the release that a volunteer ran at its last contact, if that is known. */
  releaseOf(peer: string): string | undefined {
    return this.presence.get(peer)?.report.release ?? this.registry.get(peer)?.release;
  }

  /** @throws `sponsor/outdated` */
  requireSupported(release: string | undefined): asserts release is string {
    if (release === undefined || isOutdatedRelease(release))
      throw sponsorErrors('outdated', { sponsor: this.options.release, oldest: OLDEST_SUPPORTED_PEER_VERSION });
  }

  /** @throws `sponsor/outdated`, `sponsor/bad-invitation`, `sponsor/revoked` */
  async enrol(peer: string, secret: string, wantedName: string, release: string | undefined): Promise<string> {
    this.requireSupported(release);
    const { name } = await this.registry.enrol(peer, secret, wantedName, release);
    await this.activate();
    this.deps.side.logger.info({ volunteer: name, peer }, 'a volunteer has enrolled');
    return name;
  }

  /**
   * An outdated volunteer gets an ordinary response too, so that it shows the reason, ends its runs, and still learns of
   * a revocation and of the files that it must delete.
   * @throws `sponsor/copied`, and `sponsor/not-enrolled` as do the other calls of a volunteer
   */
  report(peer: string, report: VolunteerReport): VolunteerReportResponse {
    const { name, standing, reason, jobs, coreSeconds, release: stored } = this.requireEnrolled(peer);
    if (this.presence.isTaken(peer, report)) throw sponsorErrors('copied', { name });
    const { release } = this.options;
    const mismatch = checkVolunteerRelease(report, release);
    if (standing !== 'revoked') this.presence.hear(peer, { ...report, pause: mismatch ?? report.pause });
    if (standing !== 'revoked' && stored !== report.release)
      this.background.run("storing a volunteer's release", () =>
        this.registry.update(peer, () => ({ release: report.release })),
      );
    const isOutdated = isOutdatedRelease(report.release);
    if (isOutdated)
      for (const { claim, run } of this.runs.list(peer))
        if (run.result === undefined) this.runs.takeBack(claim, `the volunteer ${name} must be upgraded`);
    if ((mismatch ?? report.pause) === undefined) this.probes.startIfDue(peer);
    return {
      standing,
      release,
      ...(this.deps.isDraining() && { isDraining: true }),
      reason: standing === 'suspended' && !isOutdated ? reason : mismatch,
      obsolete: standing === 'active' && !isOutdated ? this.runs.reconcile(peer, report) : report.runs,
      filesRevision: this.registry.filesRevision,
      given: { jobs, coreSeconds },
    };
  }

  /** Returns whether the volunteer may forget the result. */
  async result(peer: string, reported: ComparedRun): Promise<boolean> {
    return this.requireEnrolled(peer).standing !== 'active' || this.runs.receive(peer, reported);
  }

  gaveUp(peer: string, job: string, reason: string, shortage?: VolunteerShortage): void {
    this.requireEnrolled(peer);
    this.runs.gaveUp(peer, job, reason, shortage);
  }

  isActiveVolunteer(peer: string): boolean {
    return this.registry.get(peer)?.standing === 'active';
  }

  mayRead(peer: string, blob: string): boolean {
    return this.isActiveVolunteer(peer) && this.runs.mayRead(peer, blob);
  }

  disconnected(peer: string): void {
    this.presence.disconnect(peer);
  }

  async erase(account: string): Promise<void> {
    for (const trial of this.trials.list()) if (trial.item?.account === account) trial.release();
    await this.warnings.erase(account);
    this.audits.erase(account);
    await this.registry.dropFiles();
  }

  list(): VolunteerStatus[] {
    const present = new Map(this.presence.list().map(({ peer, report }) => [peer, report]));
    const running = new Map<string, number>();
    const barred = this.registry.listBarredTools();
    for (const { item, run, hasEnded } of this.runs.list())
      if (item && !hasEnded) running.set(run.peer, (running.get(run.peer) ?? 0) + 1);
    return this.registry
      .list()
      .map(({ peer, name, group, enrolledAt, standing, reason, checks, jobs, coreSeconds, audits = [] }) => {
        const report = standing === 'revoked' ? undefined : present.get(peer);
        const release = this.releaseOf(peer);
        const isOutdated = standing !== 'revoked' && release !== undefined && isOutdatedRelease(release);
        const remedy = isOutdated ? describeOutdatedVolunteer(release, this.options.release) : undefined;
        return {
          ...{ peer, name, group, enrolledAt, standing, release, isOutdated },
          reason: standing === 'suspended' ? [reason, remedy].filter(Boolean).join('; ') : (remedy ?? report?.pause),
          ...{ isConnected: report !== undefined, cores: report?.slots ?? 0, running: running.get(peer) ?? 0 },
          ...{ checks, jobs, coreSeconds, barredTools: barred.get(peer) ?? [] },
          ...{ doubtedTools: this.registry.listDoubtedTools(peer), isAudited: audits.length > 0 },
        };
      });
  }

  /** Counts the volunteers that are connected, and neither suspended nor outdated. */
  summary(): { connected: number; cores: number; running: number } {
    const active = this.list().filter((one) => one.isConnected && one.standing === 'active' && !one.isOutdated);
    const sum = (key: 'cores' | 'running') => active.reduce((total, one) => total + one[key], 0);
    return { connected: active.length, cores: sum('cores'), running: sum('running') };
  }

  /** Starts the background work, which a node without volunteers does not need. */
  private async activate(): Promise<void> {
    if (!this.isActive) {
      this.isActive = true;
      this.releases.push(this.checks.resume());
      this.releases.push(this.deps.onRulesChange(() => this.applyRules()));
      this.parts.add('volunteer runs', this.runs);
      this.parts.add('volunteer assigner', this.assigner);
      this.parts.add('result warnings', this.warnings);
      this.parts.add('result audits', this.audits);
    }
    await this.parts.start();
  }

  /** Takes back the jobs that the owners' rules now forbid, and makes the volunteers drop the files that they keep. */
  private applyRules(): void {
    const { background, clock } = this.deps.side;
    this.runs.look(true);
    background.retry("expiring volunteers' files", { clock, attempt: () => this.registry.dropFiles() });
  }

  private requireEnrolled(peer: string): VolunteerRecord {
    const volunteer = this.registry.get(peer);
    if (volunteer === undefined) throw sponsorErrors('not-enrolled');
    return volunteer;
  }

  /** A borrowed job may have waited long for its inputs, so its home node is asked again. */
  private async whyNotDeliver(item: TrackedJob): Promise<string | undefined> {
    const why = await this.whyForbidden(item);
    if (why !== undefined || item.note.loan === undefined) return why;
    return (await this.lender?.confirmConsent(item)) ? undefined : NO_CONSENT_FROM_HOME;
  }

  /** Only a job's home knows its owners' rules, so a borrowed job needs the consent of its offer and its renewals. */
  private async whyForbidden({ account, job: id, note, isConsentWithdrawn }: TrackedJob): Promise<string | undefined> {
    const { side, rules } = this.deps;
    const { loan } = note;
    // A repetition can outlast its job, whose home node is then no longer asked.
    const hasEnded = side.jobs.get(id) === undefined;
    if (loan !== undefined)
      return loan.isForVolunteer && !hasEnded && !isConsentWithdrawn
        ? rules.whyKept(loan.records.job.tool)
        : NO_CONSENT_FROM_HOME;
    const view = await side.log.view(account);
    const job = view.get('job', id);
    if (job === undefined) return 'the job no longer exists';
    if (
      hasEnded &&
      listJobInputDatasets(view, job).some(({ dataset }) => !dataset || dataset.deleted || dataset.purged)
    )
      return 'an input has been deleted';
    return rules.whyNot(view, job, side.self);
  }
}
