/** A home and a lender on real job managers, with a line between them that can be cut and a clock that the test moves. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as realPause } from 'node:timers/promises';
import { getDeclaredRunOutputs } from '../../../../../node/jobs/dispatch/prepared-run.js';
import { runStateFolder, saveRun } from '../../../../../node/jobs/handler/run-state.js';
import { RemoteJobMonitor } from '../../../../../node/jobs/handover/remote-runs.js';
import type { LenderCandidate } from '../../../../../node/jobs/lending/choice.js';
import { Lender, type LenderOptions } from '../../../../../node/jobs/lending/lender.js';
import { JobOffloader } from '../../../../../node/jobs/lending/offloader.js';
import type { RunEvents, RunSpec } from '../../../../../node/jobs/run-spec.js';
import { type LendingJobOffer, offerJobCall } from '../../../../../protocol/calls/lending.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
import { ANNA, HISTORY, nextId, removeWorlds, World } from '../../../../fixtures/node/jobs/world.js';
import { ManualClock } from '../../../../support/manual-clock.js';

/** Its runs are found again by the next start, as real ones are. */
class LastingExecutor extends FakeExecutor {
  override run(spec: RunSpec, events: RunEvents): boolean {
    mkdirSync(runStateFolder(spec.folder), { recursive: true });
    saveRun({ spec, machineBoot: '', givenAt: 0 });
    return super.run(spec, events);
  }

  follow(spec: RunSpec, events: RunEvents): void {
    this.runs.push({ spec, events, cancelled: false });
  }
}

type Running = Lender | JobOffloader | RemoteJobMonitor;

const pairs: Pair[] = [];

export class Pair {
  readonly clock = new ManualClock();
  readonly offers: LendingJobOffer[] = [];
  /** The lender's reasons. The home may find out by asking before it hears one. */
  readonly givenBack: string[] = [];
  lenderOptions: LenderOptions = { slots: 1, mayHoldFrom: null };
  maySendTo: string[] | null = null;
  /** What the coordinator says of the lender. */
  status: LenderCandidate = { peerId: 'node-b', name: 'Lyon', state: 'serving', routable: true, slots: 2, running: 0 };
  isCut = false;
  /** Between the answer about a slot and the offer, after the offer was taken, and before a blob travels. */
  beforeOffer = async () => {};
  afterOffer = async () => {};
  beforeBlob = async () => {};
  lender!: Lender;
  private readonly parts = new Map<World, Running[]>();
  private readonly changes = new Listeners();

  private constructor(
    readonly home: World,
    readonly peer: World,
  ) {}

  /** `prepare` comes before either starts. */
  static async create(prepare: (pair: Pair) => void = () => {}): Promise<Pair> {
    const pair = new Pair(await World.create('node-a'), await World.create('node-b'));
    pairs.push(pair);
    pair.peer.leases.set(ANNA, undefined);
    prepare(pair);
    await pair.startPeer();
    await pair.startHome();
    return pair;
  }

  async startHome(): Promise<void> {
    const { home, peer, clock } = this;
    home.executor = new LastingExecutor(1);
    home.deps = { ...home.deps, clock, bringBlob: (_account, blob) => this.copy(blob, peer, home) };
    await home.open();
    const onChange = (listener: () => void) => this.changes.add(listener);
    const elsewhere = new RemoteJobMonitor({
      ...{ jobs: home.jobs.across, clock, logger: silentLogger },
      ask: (_peer, jobs) =>
        this.over(() =>
          peer.jobs.across.wordsOn(
            ANNA,
            jobs.map(({ job }) => job),
          ),
        ),
      peers: { status: () => this.status, onChange },
      coordinator: { registered: true, onChange },
    });
    const offloader = new JobOffloader(
      {
        side: home.jobs.jobSide,
        line: {
          slot: (_peer, question) => this.over(async () => this.lender.slot(home.node, question)),
          offer: async (_peer, offer) => {
            this.offers.push(offer);
            await this.beforeOffer();
            const sent = offerJobCall.request.parse(JSON.parse(JSON.stringify(offer)));
            const refusal = await this.over(() => this.lender.offer(home.node, sent));
            await this.afterOffer();
            return refusal;
          },
          recall: (_peer, attempt) => this.over(() => this.lender.recall(home.node, attempt)),
        },
        peers: { list: () => [this.status], onChange },
        bytesPerSecond: () => undefined,
        onLent: () => elsewhere.look(),
      },
      { maySendTo: this.maySendTo },
    );
    await this.begin(home, [elsewhere, offloader]);
  }

  async startPeer(executor: FakeExecutor = new LastingExecutor(2)): Promise<void> {
    const { home, peer, clock } = this;
    peer.executor = executor;
    peer.deps = {
      ...{ ...peer.deps, clock, nodeName: () => 'Lyon' },
      bringBlob: (_account, blob) => this.copy(blob, home, peer),
      home: {
        deliver: (account, outcome, signal) =>
          this.over(() => home.jobs.across.acceptOutcome(account, outcome, peer.node, signal)),
        gaveUp: (account, job, reason) => {
          this.givenBack.push(reason);
          return this.over(() => home.jobs.across.acceptGaveUp(account, job, peer.node, reason));
        },
      },
    };
    await peer.open();
    const ofHome = () =>
      new Lender({ ...names, side: home.jobs.jobSide, renew: async () => false }, this.lenderOptions);
    const names = { nameOf: () => 'Uppsala', epochOf: (lease: string) => Number(lease.split(':')[2]) };
    this.lender = new Lender(
      { ...names, side: peer.jobs.jobSide, renew: (attempt) => this.over(() => ofHome().isOver(attempt)) },
      this.lenderOptions,
    );
    await this.begin(peer, [this.lender]);
  }

  async kill(world: World): Promise<void> {
    const parts = this.parts.get(world) ?? [];
    this.parts.delete(world);
    await Promise.all([world.crash(), ...parts.map((part) => part.stop())]);
  }

  say(status: Partial<LenderCandidate>): void {
    this.status = { ...this.status, ...status };
    this.changes.tell();
  }

  /** Time passes, and the disks get their turn, until it holds. The test's own deadline ends it. */
  async until(holds: () => unknown): Promise<void> {
    while (!(await holds())) {
      if (!pairs.includes(this)) throw new Error('the test is over');
      this.clock.advance(100);
      await realPause(2);
    }
  }

  /** A dataset at the home alone. */
  async dataset(text: string, fields: object = {}, ofContent: object = {}): Promise<string> {
    const { blob, size } = await this.home.blobs.put([Buffer.from(text)] as never);
    const files = [{ role: 'primary', path: '', blob, size }];
    const said = { peek: '', blurb: '', info: '', metadata: {} };
    const content = { state: 'ok', extension: 'txt', files, size, ...said, ...ofContent };
    const id = nextId();
    const payload = { id, history: HISTORY, hid: 1, uuid: id, createdAt: 1, name: 'in', extension: 'txt', content };
    await this.home.log.append(ANNA, () => [{ type: 'dataset.created', payload: { ...payload, ...fields } }]);
    return id;
  }

  /** One job has the home's only slot, and another waits. */
  async waiting(): Promise<{ first: string; job: string; output: string }> {
    const { job: first } = await this.home.submit('long');
    return { first, ...(await this.home.submit('cat $in', { input: await this.dataset('abc') })) };
  }

  /** The one that waited runs at the lender. */
  async lent(): ReturnType<Pair['waiting']> {
    const jobs = await this.waiting();
    await this.until(() => this.runs(this.peer, jobs.job));
    return jobs;
  }

  runs(world: World, job: string): boolean {
    return world.fake.runs.some(({ spec }) => spec.job === job);
  }

  /** Its run ends well, with this text as its output. */
  finish(world: World, job: string, text: string): void {
    const spec = world.fake.runs.find((run) => run.spec.job === job)?.spec;
    const [output] = spec ? getDeclaredRunOutputs(spec) : [];
    if (output === undefined) throw new Error(`${job} does not run at ${world.node}`);
    const { name, file, extension } = output;
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
    const seen = { extension, peek: '', blurb: '', info: '', metadata: {} };
    const endedAt = this.clock.now();
    world.fake.finish(job, { startedAt: endedAt - 1000, endedAt, outputs: [{ name, file, state: 'ok', ...seen }] });
  }

  async outcome(job: string, world = this.home) {
    await this.until(async () => (await world.view()).get('job', job)?.outcome);
    return world.ended(job);
  }

  /** The lender has nothing of any other node's job. */
  peerIsFree(): Promise<void> {
    const { jobs } = this.peer;
    return this.until(() => jobs.jobSide.keeper.loans.size === 0 && jobs.running().length === 0);
  }

  private async begin(world: World, parts: Running[]): Promise<void> {
    this.parts.set(world, parts);
    for (const part of parts) await part.start();
  }

  private async over<T>(call: () => Promise<T>): Promise<T> {
    if (this.isCut || this.parts.size < 2) throw new Error('no answer');
    return call();
  }

  private async copy(blob: string, from: World, to: World): Promise<void> {
    await this.beforeBlob();
    await this.over(() => to.blobs.put(from.blobs.read(blob)));
  }

  static async removeAll(): Promise<void> {
    for (const pair of pairs.splice(0)) for (const part of [...pair.parts.values()].flat()) await part.stop();
    await removeWorlds();
  }
}
