/** Test fixture: a sponsor with a real job manager and a manual clock, whose volunteers the test plays. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as realPause } from 'node:timers/promises';
import { getDeclaredRunOutputs } from '../../../../../node/jobs/dispatch/prepared-run.js';
import { VOLUNTEER_FEATURES } from '../../../../../node/jobs/volunteers/compatibility.js';
import type { VolunteerClient } from '../../../../../node/jobs/volunteers/presence.js';
import { getCheckedToolKey } from '../../../../../node/jobs/volunteers/registry.js';
import { VolunteerSponsor } from '../../../../../node/jobs/volunteers/sponsor.js';
import type { ResultWarning } from '../../../../../node/jobs/volunteers/warnings.js';
import type { DatasetContent, JobOutcome } from '../../../../../protocol/account/entries.js';
import type { BlobRef } from '../../../../../protocol/blobs/blob.js';
import {
  assignVolunteerJobCall,
  type VolunteerAssignment,
  type VolunteerReport,
} from '../../../../../protocol/calls/volunteer.js';
import { packageVersion } from '../../../../../protocol/runtime/package.js';
import { systemRandom } from '../../../../../protocol/runtime/random.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { LendingNodePair } from '../lending/pair.js';

export const OUTPUT_DETAILS = { extension: 'txt', peek: '', blurb: '', info: '', metadata: {} };
const fixtures: SponsorFixture[] = [];

export interface PlayedVolunteer {
  peer: string;
  slots: number;
  isSilent: boolean;
  runs: Map<string, VolunteerAssignment>;
  /** Overrides parts of its reports. */
  says?: Partial<VolunteerReport>;
}

export class SponsorFixture {
  probeRefusal: Awaited<ReturnType<VolunteerClient['probe']>>;
  readonly warnings: ResultWarning[] = [];
  readonly recalled: string[] = [];
  /** The jobs that this node has left to their account's new home. */
  readonly givenUp: string[] = [];
  readonly options = { storeId: 'first', release: packageVersion(), checkEvery: 20 };
  /** The next random draw, which by default selects no check. */
  draw = 0.5;
  forbidden: string | undefined;
  whyKept: string | undefined;
  groups: string[] = [];
  sponsor!: VolunteerSponsor;
  private readonly volunteers = new Map<string, PlayedVolunteer>();

  /** `files` is the volunteers' disk. */
  private constructor(
    readonly node: JobManagerFixture,
    private readonly files: JobManagerFixture,
    readonly clock = new ManualClock(),
  ) {}

  /** Starts a sponsor whose only slot is taken, so that further jobs wait. */
  static async create(): Promise<SponsorFixture> {
    const fixture = new SponsorFixture(
      await JobManagerFixture.create(),
      await (await JobManagerFixture.create()).open(),
    );
    fixtures.push(fixture);
    await fixture.start();
    await fixture.node.submit('long');
    await fixture.node.fake.until(1);
    return fixture;
  }

  /** Makes a node that is already running a sponsor. */
  static async attach(node: JobManagerFixture, clock: ManualClock): Promise<SponsorFixture> {
    const fixture = new SponsorFixture(node, await (await JobManagerFixture.create()).open(), clock);
    fixtures.push(fixture);
    await fixture.startSponsor();
    return fixture;
  }

  async start(): Promise<void> {
    const { node, clock } = this;
    node.executor = new FakeExecutor(1);
    const gaveUp = async (_account: string, job: string) => void this.givenUp.push(job);
    node.deps = { clock, home: { deliver: () => Promise.reject(new Error('no home')), gaveUp } };
    await node.open();
    await this.startSponsor();
  }

  private async startSponsor(): Promise<void> {
    const { node } = this;
    const client: VolunteerClient = {
      probe: async () => this.probeRefusal,
      assign: async (peer, assignment) => {
        const sent = assignVolunteerJobCall.request.parse(JSON.parse(JSON.stringify(assignment)));
        this.volunteers.get(peer)?.runs.set(sent.records.job.id, sent);
        return undefined;
      },
      recall: async (peer, { job }) => {
        if (this.volunteers.get(peer)?.runs.delete(job)) this.recalled.push(job);
      },
      readConsole: async (peer, _job, log) => `${log} of ${peer}`,
      readFile: (_peer, blob) => this.files.blobs.read(blob),
    };
    this.sponsor = new VolunteerSponsor(
      {
        ...{ side: node.jobs.jobSide, store: node.store, blobs: node.blobs, client },
        rules: { whyNot: async () => this.forbidden, whyKept: () => this.whyKept },
        onRulesChange: () => () => {},
        groupsOf: () => this.groups,
        warn: async (warning) => void this.warnings.push(warning),
        nodeName: () => 'Uppsala',
        machine: () => ({ folders: [node.folder], host: 'galaxy.example.org' }),
        isDraining: () => false,
        isLeaving: () => false,
        random: { bytes: systemRandom.bytes, float: () => this.draw },
      },
      this.options,
    );
    await this.sponsor.start();
  }

  async crashAndRestart(): Promise<void> {
    await Promise.all([this.node.crash(), this.sponsor.stop()]);
    await this.start();
  }

  async addVolunteer(
    peer: string,
    { slots = 1, group }: { slots?: number; group?: string } = {},
  ): Promise<PlayedVolunteer> {
    const { secret } = await this.sponsor.registry.invite({ machines: 1, expiresAt: this.clock.now() + 60_000, group });
    await this.sponsor.enrol(peer, secret, peer, packageVersion());
    const volunteer = { peer, slots, isSilent: false, runs: new Map() };
    this.volunteers.set(peer, volunteer);
    return volunteer;
  }

  /** Adds a volunteer that has passed its first check. */
  async addProvenVolunteer(peer: string, slots = 1): Promise<PlayedVolunteer> {
    const volunteer = await this.addVolunteer(peer, { slots });
    await this.sponsor.registry.update(peer, () => ({ hasPassed: true, checks: 1 }));
    await this.sponsor.registry.updateTool(getCheckedToolKey({ tool: 'sh', toolVersion: '1' }), async (known) => ({
      ...known,
      state: 'passed',
    }));
    return volunteer;
  }

  /** Advances the clock and sends the volunteers' reports until the condition is true. */
  async until(condition: () => unknown, stepMs = 100): Promise<void> {
    while (!(await condition())) {
      if (!fixtures.includes(this)) throw new Error('the test is over');
      this.clock.advance(stepMs);
      for (const volunteer of this.volunteers.values()) if (!volunteer.isSilent) this.report(volunteer);
      await realPause(2);
    }
  }

  report({ peer, slots, runs, says }: PlayedVolunteer) {
    const named = [...runs].map(([job, { attempt }]) => ({ job, attempt }));
    return this.sponsor.report(peer, {
      release: packageVersion(),
      features: VOLUNTEER_FEATURES,
      slots,
      memoryMb: 8000,
      roomBytes: 1e9,
      runs: named,
      toolsRevision: 0,
      ...says,
    });
  }

  /** Creates a dataset of the test user, and returns its id and file. */
  async dataset(text: string): Promise<{ input: string } & BlobRef> {
    const file = await this.node.blobs.put([Buffer.from(text)] as never);
    const id = nextId();
    const payload = {
      id,
      history: JOB_HISTORY_ID,
      hid: 1,
      uuid: id,
      createdAt: 1,
      name: 'in',
      extension: 'txt',
      content: toContent(file),
    };
    await this.node.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.created', payload }]);
    return { input: id, ...file };
  }

  /** Submits a job, and waits until the volunteer has it. */
  async assigned(volunteer: PlayedVolunteer, input?: string): Promise<{ job: string; output: string }> {
    const submitted = await this.node.submit('cat $in', { input: input ?? (await this.dataset('abc')).input });
    await this.until(() => volunteer.runs.has(submitted.job));
    return submitted;
  }

  /** Reports a successful run whose output is `text`. `change` lets the volunteer lie. */
  async finishThere(
    volunteer: PlayedVolunteer,
    job: string,
    text: string,
    change = (outcome: JobOutcome) => outcome,
  ): Promise<void> {
    const { attempt = 0 } = volunteer.runs.get(job) ?? {};
    const outputs = { out: toContent(await this.files.blobs.put([Buffer.from(text)] as never)) };
    const outcome = change({
      ...{ id: job, epoch: 0, attempt, state: 'ok', executor: volunteer.peer, exitCode: 0, outputs },
      ...{ commandLine: 'cat /home/ada/work/blob', stdout: '', stderr: '', startedAt: 0, endedAt: 100 },
    });
    let isDone = false;
    const sent = (async () => {
      while (!isDone)
        isDone = await this.sponsor.result(volunteer.peer, {
          outcome,
          folders: ['/home/ada/work'],
          host: volunteer.peer,
        });
    })();
    await Promise.all([sent, this.until(() => isDone)]);
    if (volunteer.runs.get(job)?.attempt === attempt) volunteer.runs.delete(job);
  }

  /** Gives this node another slot for the job's next run, and finishes that run with `text` as its output. */
  async finishHere(job: string, text: string): Promise<void> {
    const { fake } = this.node;
    await this.until(() => this.node.jobs.jobSide.queue.has(job));
    fake.grow(2);
    await this.until(() => {
      // The check of earlier results takes the slot first. Losing its run postpones it.
      for (const { spec } of fake.runs.filter((run) => run.spec.attempt >= 1000)) fake.lose(spec.job);
      return fake.runs.some(({ spec }) => spec.job === job);
    });
    const spec = fake.runs.find((run) => run.spec.job === job)?.spec;
    const [{ name = '', file = '' } = {}] = spec ? getDeclaredRunOutputs(spec) : [];
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
    fake.slotCount = 1;
    const endedAt = this.clock.now();
    fake.finish(job, { startedAt: endedAt - 5000, endedAt, outputs: [{ name, file, state: 'ok', ...OUTPUT_DETAILS }] });
  }

  /** Plays a checked job, in which each side writes its texts in turn. Returns the job and its verdict. */
  async playCheck(volunteer: PlayedVolunteer, there: string[], here: string[]) {
    this.draw = 0;
    const submitted = await this.assigned(volunteer);
    const { job } = submitted;
    for (const [round, text] of here.entries()) {
      await this.until(() => volunteer.runs.has(job));
      await this.finishThere(volunteer, job, there[round] ?? '');
      await this.finishHere(job, text);
    }
    this.draw = 0.5;
    return { ...submitted, verdict: (await this.outcome(job)).metrics?.volunteer_check };
  }

  async outcome(job: string) {
    await this.until(async () => (await this.node.view()).get('job', job)?.outcome);
    return this.node.ended(job);
  }

  static async removeAll(): Promise<void> {
    for (const fixture of fixtures.splice(0)) await fixture.sponsor.stop();
    await LendingNodePair.removeAll();
  }
}

export function toContent(file: BlobRef): DatasetContent {
  return { state: 'ok', files: [{ role: 'primary', path: '', ...file }], size: file.size, ...OUTPUT_DETAILS };
}
