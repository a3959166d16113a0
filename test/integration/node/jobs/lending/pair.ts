/** Test fixture: a home node and a lender with real job managers, a connection that can be cut, and a manual clock. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as realPause } from 'node:timers/promises';
import { getDeclaredRunOutputs } from '../../../../../node/jobs/dispatch/prepared-run.js';
import { RemoteJobMonitor } from '../../../../../node/jobs/handover/remote-runs.js';
import type { JobSlotLenderCandidate } from '../../../../../node/jobs/lending/choice.js';
import { JobSlotLender, type JobSlotLenderOptions } from '../../../../../node/jobs/lending/lender.js';
import { JobOffloader } from '../../../../../node/jobs/lending/offloader.js';
import { getJobRunStateFolder, persistJobRunState } from '../../../../../node/jobs/run-folder/run-state.js';
import type { JobRunCallbacks, JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import type { VolunteerAssigner } from '../../../../../node/jobs/volunteers/assigner.js';
import { type JobOfferToLender, offerJobCall } from '../../../../../protocol/calls/lending.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

/** A fake executor that saves its runs to disk, so that they are recovered after a restart like real ones. */
class PersistentExecutor extends FakeExecutor {
  override run(spec: JobRunSpec, events: JobRunCallbacks): boolean {
    mkdirSync(getJobRunStateFolder(spec.folder), { recursive: true });
    persistJobRunState({ spec, machineBoot: '', givenAt: 0 });
    return super.run(spec, events);
  }

  follow(spec: JobRunSpec, events: JobRunCallbacks): void {
    this.runs.push({ spec, events, cancelled: false });
  }
}

type LendingService = JobSlotLender | JobOffloader | RemoteJobMonitor;

const pairs: LendingNodePair[] = [];

export class LendingNodePair {
  readonly clock = new ManualClock();
  readonly offers: JobOfferToLender[] = [];
  /** The reasons that the lender gave for returning jobs. The home node may detect a return earlier by polling. */
  readonly givenBack: string[] = [];
  lenderOptions: JobSlotLenderOptions = { slots: 1, mayHoldFrom: null };
  maySendTo: string[] | null = null;
  whyNotPlaced: string | undefined;
  /** The lender's status, as the coordinator would report it. */
  status: JobSlotLenderCandidate = {
    peerId: 'node-b',
    name: 'Lyon',
    state: 'serving',
    routable: true,
    slots: 2,
    running: 0,
  };
  /** Further lenders, which never respond. */
  silentLenders: JobSlotLenderCandidate[] = [];
  /** The nodes that announce each file. */
  readonly fileHolders = new Map<string, string[]>();
  isCut = false;
  /** Why the lender's volunteers may not run the home's jobs. */
  whyNoVolunteers: string | undefined;
  /** Why the lender itself keeps the tool from its volunteers. */
  whyKept: string | undefined;
  volunteerCores: VolunteerAssigner['countLendableCores'] = () => ({ all: 0, free: 0 });
  /** Test hooks, called before an offer is sent, after the lender has responded, and before a blob is copied. */
  beforeOffer = async () => {};
  afterOffer = async () => {};
  beforeBlob = async () => {};
  lender!: JobSlotLender;
  private readonly services = new Map<JobManagerFixture, LendingService[]>();
  private readonly changes = new Listeners();

  private constructor(
    readonly home: JobManagerFixture,
    readonly peer: JobManagerFixture,
  ) {}

  /** Creates and starts both nodes. `prepare` is called before either node starts. */
  static async create(prepare: (pair: LendingNodePair) => void = () => {}): Promise<LendingNodePair> {
    const pair = new LendingNodePair(
      await JobManagerFixture.create('node-a'),
      await JobManagerFixture.create('node-b'),
    );
    pairs.push(pair);
    pair.peer.leases.set(ANNA_ACCOUNT_ID, undefined);
    prepare(pair);
    await pair.startPeer();
    await pair.startHome();
    return pair;
  }

  async startHome(): Promise<void> {
    const { home, peer, clock } = this;
    home.executor = new PersistentExecutor(1);
    home.deps = { ...home.deps, clock, bringBlob: (_account, blob) => this.copy(blob, peer, home) };
    await home.open();
    const onChange = (listener: () => void) => this.changes.add(listener);
    const monitor = new RemoteJobMonitor({
      ...{ jobs: home.jobs.across, clock, logger: silentLogger },
      ask: (_peer, jobs) =>
        this.callPeer(() =>
          peer.jobs.across.wordsOn(
            ANNA_ACCOUNT_ID,
            jobs.map(({ job }) => job),
          ),
        ),
      peers: { status: () => this.status, onChange },
      coordinator: { registered: true, onChange },
    });
    const offloader = new JobOffloader(
      {
        side: home.jobs.jobSide,
        whyNotPlaced: () => this.whyNotPlaced,
        line: {
          slot: (to, request) =>
            this.callPeer(async () => {
              if (this.silentLenders.some(({ peerId }) => peerId === to)) throw new Error('no answer');
              return this.lender.slot(home.node, request);
            }),
          offer: async (_peer, offer) => {
            this.offers.push(offer);
            await this.beforeOffer();
            const sent = offerJobCall.request.parse(JSON.parse(JSON.stringify(offer)));
            const rejection = await this.callPeer(() => this.lender.offer(home.node, sent));
            await this.afterOffer();
            return rejection;
          },
          recall: (_peer, attempt) => this.callPeer(() => this.lender.recall(home.node, attempt)),
        },
        peers: { list: () => [...this.silentLenders, this.status], onChange },
        holdersOf: async (blob) => this.fileHolders.get(blob) ?? [],
        bytesPerSecond: () => undefined,
        volunteerRules: { whyNot: async () => this.whyNoVolunteers },
        onLent: () => monitor.look(),
      },
      { maySendTo: this.maySendTo },
    );
    await this.startServices(home, [monitor, offloader]);
  }

  async startPeer(executor: FakeExecutor = new PersistentExecutor(2)): Promise<void> {
    const { home, peer, clock } = this;
    peer.executor = executor;
    peer.deps = {
      ...{ ...peer.deps, clock, nodeName: () => 'Lyon' },
      bringBlob: (_account, blob) => this.copy(blob, home, peer),
      home: {
        deliver: (account, outcome, signal) =>
          this.callPeer(() => home.jobs.across.acceptOutcome(account, outcome, peer.node, signal)),
        gaveUp: (account, job, reason) => {
          this.givenBack.push(reason);
          return this.callPeer(() => home.jobs.across.acceptGaveUp(account, job, peer.node, reason));
        },
      },
    };
    await peer.open();
    const volunteerRules = { whyNot: async () => this.whyNoVolunteers, whyKept: () => undefined };
    const createHomeLender = () =>
      new JobSlotLender(
        { ...names, side: home.jobs.jobSide, volunteerRules, renew: async () => false },
        this.lenderOptions,
      );
    const names = { nameOf: () => 'Uppsala', epochOf: (lease: string) => Number(lease.split(':')[2]) };
    this.lender = new JobSlotLender(
      {
        ...names,
        side: peer.jobs.jobSide,
        volunteerCores: (kind) => this.volunteerCores(kind),
        volunteerRules: { whyNot: async () => undefined, whyKept: () => this.whyKept },
        renew: (attempt) => this.callPeer(() => createHomeLender().isOver(attempt)),
        renewForVolunteer: (attempt) => this.callPeer(() => createHomeLender().reviewConsent(peer.node, attempt)),
      },
      this.lenderOptions,
    );
    await this.startServices(peer, [this.lender]);
  }

  async kill(fixture: JobManagerFixture): Promise<void> {
    const parts = this.services.get(fixture) ?? [];
    this.services.delete(fixture);
    await Promise.all([fixture.crash(), ...parts.map((service) => service.stop())]);
  }

  setLenderStatus(status: Partial<JobSlotLenderCandidate>): void {
    this.status = { ...this.status, ...status };
    this.changes.tell();
  }

  /**
   * Advances the manual clock and yields to I/O until the condition is true. Only the test's timeout limits the wait.
   */
  async until(condition: () => unknown): Promise<void> {
    while (!(await condition())) {
      if (!pairs.includes(this)) throw new Error('the test is over');
      this.clock.advance(100);
      await realPause(2);
    }
  }

  /** Creates a dataset whose content is stored only on the home node, and returns its id. */
  async dataset(text: string, fields: object = {}, contentFields: object = {}): Promise<string> {
    const { blob, size } = await this.home.blobs.put([Buffer.from(text)] as never);
    const files = [{ role: 'primary', path: '', blob, size }];
    const details = { peek: '', blurb: '', info: '', metadata: {} };
    const content = { state: 'ok', extension: 'txt', files, size, ...details, ...contentFields };
    const id = nextId();
    const payload = {
      id,
      history: JOB_HISTORY_ID,
      hid: 1,
      uuid: id,
      createdAt: 1,
      name: 'in',
      extension: 'txt',
      content,
    };
    await this.home.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'dataset.created', payload: { ...payload, ...fields } },
    ]);
    return id;
  }

  /** Submits one job that fills the home node's only slot, and a second job that has to wait. */
  async waiting(): Promise<{ first: string; job: string; output: string }> {
    const { job: first } = await this.home.submit('long');
    return { first, ...(await this.home.submit('cat $in', { input: await this.dataset('abc') })) };
  }

  /** Submits two jobs to the home node, and waits until the second is running on the lender. */
  async lent(): ReturnType<LendingNodePair['waiting']> {
    const jobs = await this.waiting();
    await this.until(() => this.runs(this.peer, jobs.job));
    return jobs;
  }

  runs(fixture: JobManagerFixture, job: string): boolean {
    return fixture.fake.runs.some(({ spec }) => spec.job === job);
  }

  /** Finishes the job's run successfully, with `text` as its output. */
  finish(fixture: JobManagerFixture, job: string, text: string): void {
    const spec = fixture.fake.runs.find((run) => run.spec.job === job)?.spec;
    const [output] = spec ? getDeclaredRunOutputs(spec) : [];
    if (output === undefined) throw new Error(`${job} is not running on ${fixture.node}`);
    const { name, file, extension } = output;
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
    const details = { extension, peek: '', blurb: '', info: '', metadata: {} };
    const endedAt = this.clock.now();
    fixture.fake.finish(job, {
      startedAt: endedAt - 1000,
      endedAt,
      outputs: [{ name, file, state: 'ok', ...details }],
    });
  }

  async outcome(job: string, fixture = this.home) {
    await this.until(async () => (await fixture.view()).get('job', job)?.outcome);
    return fixture.ended(job);
  }

  /** Waits until the lender has no lent slots and no running jobs. */
  peerIsFree(): Promise<void> {
    const { jobs } = this.peer;
    return this.until(() => jobs.jobSide.keeper.table.loans.size === 0 && jobs.running().length === 0);
  }

  private async startServices(fixture: JobManagerFixture, parts: LendingService[]): Promise<void> {
    this.services.set(fixture, parts);
    for (const service of parts) await service.start();
  }

  private async callPeer<T>(call: () => Promise<T>): Promise<T> {
    if (this.isCut || this.services.size < 2) throw new Error('no answer');
    return call();
  }

  private async copy(blob: string, from: JobManagerFixture, to: JobManagerFixture): Promise<void> {
    await this.beforeBlob();
    await this.callPeer(() => to.blobs.put(from.blobs.read(blob)));
  }

  static async removeAll(): Promise<void> {
    for (const pair of pairs.splice(0)) for (const service of [...pair.services.values()].flat()) await service.stop();
    await removeJobFixtures();
  }
}
