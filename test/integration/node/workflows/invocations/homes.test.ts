import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { JobHandlerProcessPool } from '../../../../../node/jobs/handler/handler-pool.js';
import { getLastJobExecutorNode } from '../../../../../node/jobs/handover/job-handover.js';
import type { JobExecutor, JobRunCallbacks, JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { deriveStepJobId, resolveStepOutput } from '../../../../../node/workflows/invocations/progress.js';
import type { AccountView } from '../../../../../protocol/account/records.js';
import { viewToCanonicalJson } from '../../../../../protocol/log/view.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import {
  ANNA_ACCOUNT_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import {
  buildDatasetInput,
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
  startWorkflowEngine,
  type TestWorkflowEngine,
  uploadTextDataset,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { createHandlerPool } from '../../jobs/real-handlers.js';

let toolbox: Toolbox;
const nodes: Home[] = [];
let epoch = 1;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
});

afterAll(() => {
  removeCollectionTools();
});

afterEach(async () => {
  for (const node of nodes.splice(0)) await node.stop();
  await removeJobFixtures();
  epoch = 1;
});

/** An executor that really runs jobs, but withholds their results while `isHeld` is set. */
class HeldExecutor implements JobExecutor {
  private heldResults: (() => void)[] = [];
  isHeld = false;

  constructor(private readonly pool: JobHandlerProcessPool) {}

  run(spec: JobRunSpec, events: JobRunCallbacks): boolean {
    return this.pool.run(spec, {
      started: (at) => events.started(at),
      waiting: () => events.waiting(),
      lost: (reason) => events.lost(reason),
      finished: (result) => {
        if (this.isHeld) this.heldResults.push(() => events.finished(result));
        else events.finished(result);
      },
    });
  }

  release(): void {
    this.isHeld = false;
    for (const deliver of this.heldResults.splice(0)) deliver();
  }

  slots = () => this.pool.slots();
  free = () => this.pool.free();
  cancel = (job: string, attempt: number) => this.pool.cancel(job, attempt);
  onFree = (listener: () => void) => this.pool.onFree(listener);
}

class Home {
  private constructor(
    readonly fixture: JobManagerFixture,
    readonly runs: HeldExecutor,
    private readonly pool: JobHandlerProcessPool,
    public engine: TestWorkflowEngine,
  ) {}

  static async start(name: string, isHome = false): Promise<Home> {
    const fixture = await JobManagerFixture.create(name);
    if (!isHome) fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    const pool = createHandlerPool();
    const runs = new HeldExecutor(pool);
    const bringBlob = (_: string, blob: string) => copyBlob(fixture, blob);
    const home = () =>
      nodes.find((node) => node.fixture.leases.current(ANNA_ACCOUNT_ID)?.epoch === epoch)?.fixture.jobs.across;
    fixture.executor = runs;
    fixture.deps = {
      toolbox,
      bringBlob,
      home: {
        deliver: async (account, outcome, signal) => home()?.acceptOutcome(account, outcome, name, signal),
        gaveUp: async (account, job, reason) => home()?.acceptGaveUp(account, job, name, reason),
      },
    };
    await pool.start();
    await fixture.open();
    const node = new Home(fixture, runs, pool, await startWorkflowEngine(fixture, toolbox, { bringBlob }));
    nodes.push(node);
    return node;
  }

  /** Makes this node the home node, using its copy of the log. Jobs that started on `former` continue there. */
  async adopt(former?: Home): Promise<void> {
    const { fixture, engine } = this;
    epoch += 1;
    fixture.leases.set(ANNA_ACCOUNT_ID, epoch);
    await fixture.log.adopted(ANNA_ACCOUNT_ID);
    const peer = former?.fixture.node;
    const open = [...(await fixture.view()).list('job')].filter(({ outcome }) => outcome === undefined);
    const running = open.filter(({ attempts }) => peer !== undefined && getLastJobExecutorNode(attempts) === peer);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID, new Map(running.map(({ id }) => [id, { peer: peer ?? '' }])));
    await engine.scheduler.adopt(ANNA_ACCOUNT_ID);
  }

  /** Hands the account over to `next`, in the same way as a drain. */
  async handOver(next: Home): Promise<void> {
    const { fixture, engine } = this;
    fixture.jobs.stopTaking({ keepUploads: true });
    await fixture.log.seal(ANNA_ACCOUNT_ID);
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    engine.scheduler.release(ANNA_ACCOUNT_ID);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    await merge(fixture, next.fixture);
    await next.adopt(this);
  }

  /** Crashes this node and fails over to `next`, which receives the log up to the entry `through`. */
  async crash(next: Home, through?: number): Promise<void> {
    await merge(this.fixture, next.fixture, through);
    await this.engine.scheduler.stop();
    await this.fixture.crash();
    await next.adopt();
  }

  async text(invocation: string, at: number): Promise<string> {
    const output = resolveStepOutput(this.engine.invocations.get(await this.fixture.view(), invocation), at, 'out');
    if (output.is !== 'known' || output.value.kind !== 'dataset') throw new Error(`step ${at} has no dataset`);
    const { id } = output.value;
    const { job = '' } = (await this.fixture.view()).get('dataset', id) ?? {};
    expect(await this.fixture.ended(job)).toMatchObject({ state: 'ok' });
    return (await this.fixture.bytes(id)).toString();
  }

  /** Lists the tool, final state and executing node of every job except uploads. */
  async ends(): Promise<string[]> {
    const jobs = [...(await this.fixture.view()).list('job')].filter(({ tool }) => tool !== '__DATA_FETCH__');
    return jobs.map(({ tool, outcome }) => `${tool} ${outcome?.state} ${outcome?.executor}`).sort();
  }

  async stop(): Promise<void> {
    await this.engine.scheduler.stop();
    await this.fixture.jobs.stop().catch(() => {});
    await this.pool.stop();
  }
}

async function copyBlob(to: JobManagerFixture, blob: string): Promise<void> {
  const holder = nodes.find(({ fixture }) => fixture !== to && fixture.blobs.has(blob));
  if (holder === undefined) throw new Error('nobody has it');
  await to.blobs.put(holder.fixture.blobs.read(blob));
}

/** Copies the account log from one node to another. `through` is the last entry to copy from each segment. */
async function merge(from: JobManagerFixture, to: JobManagerFixture, through?: number): Promise<void> {
  for (const key of Object.keys(await from.log.vector(ANNA_ACCOUNT_ID))) {
    const [account = '', at, writer = ''] = key.split('/');
    const run = await from.log.read({ account, epoch: Number(at), writer }, 1, 1_000_000, through);
    if (run !== undefined) await to.log.receive(run);
  }
}

/** Returns the number of log entries that the node has written. */
async function countEntries({ log }: JobManagerFixture): Promise<number> {
  return Object.values(await log.vector(ANNA_ACCOUNT_ID))[0]?.seq ?? 0;
}

const scatterGather = buildTestWorkflow(
  buildWorkflowStep('data_input'),
  buildToolStep('pieces', { one: [0, 'output'] }),
  buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'parts'] }) }),
  buildToolStep('double', { one: [2, 'output'] }, { state: { label: '-' } }),
  buildToolStep('gather', { parts: [3, 'out'] }),
);
const GATHERED_TEXT = 'a:x\nx\n-\nb:y\ny\n-\n';

it('continues an invocation on the next home node, waiting for a step still running on the former one', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploadTextDataset(first.fixture, 'x\ny\n');
  first.runs.isHeld = true;
  const id = await first.engine.run(scatterGather, { inputs: { 0: buildDatasetInput(input) } });
  await first.fixture.untilState(deriveStepJobId(id, 1, 0), 'running');
  await first.handOver(second);
  await second.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  first.runs.release();
  expect(await second.engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await second.text(id, 4)).toBe(GATHERED_TEXT);
  expect(await second.ends()).toEqual(['double ok node-b', 'double ok node-b', 'gather ok node-b', 'pieces ok node-a']);
});

it('resumes an invocation after a crash while it waits for discovered outputs, a condition and a review', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploadTextDataset(first.fixture, 'x\ny\n');
  first.runs.isHeld = true;
  const waiting = buildTestWorkflow(
    ...scatterGather.steps,
    buildToolStep('double', { one: [0, 'output'] }, { state: { label: 'yes' } }),
    buildToolStep('double', { one: [0, 'output'], note: [5, 'out'] }, { when: '$(inputs.note.endsWith("yes"))' }),
    buildToolStep('double', { one: [0, 'output'], note: [5, 'out'] }, { when: '$(inputs.note.endsWith("no"))' }),
  );
  const id = await first.engine.run(waiting, { inputs: { 0: buildDatasetInput(input) } });
  await first.fixture.untilState(deriveStepJobId(id, 1, 0), 'running');
  await first.fixture.untilState(deriveStepJobId(id, 5, 0), 'running');
  await first.crash(second);
  await second.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  expect(await second.engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await second.text(id, 4)).toBe(GATHERED_TEXT);
  expect(await second.text(id, 6)).toBe('x\ny\nx\ny\nend\n');
  expect(await second.ends()).toEqual([
    ...Array.from({ length: 4 }, () => 'double ok node-b'),
    'double skipped node-b',
    'gather ok node-b',
    'pieces ok node-b',
  ]);
});

it('creates identical steps when two partitioned home nodes continue an invocation', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploadTextDataset(first.fixture, 'x\ny\n');
  const id = await first.engine.run(scatterGather, { inputs: { 0: buildDatasetInput(input) } });
  await first.fixture.ended(deriveStepJobId(id, 1, 0));
  await merge(first.fixture, second.fixture);
  await second.adopt();
  const both = [first, second];
  for (const { engine } of both) await engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  for (const { engine } of both) expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  for (const node of both) expect(await node.text(id, 4)).toBe(GATHERED_TEXT);
  const before = summarizeRecords(await second.fixture.view());
  await merge(first.fixture, second.fixture);
  await merge(second.fixture, first.fixture);
  const [one, other] = [await first.fixture.view(), await second.fixture.view()];
  expect(viewToCanonicalJson(one)).toBe(viewToCanonicalJson(other));
  expect(summarizeRecords(one)).toEqual(before);
  expect(await first.ends()).toEqual(['double ok node-b', 'double ok node-b', 'gather ok node-b', 'pieces ok node-a']);
});

it('reruns a job whose outcome was only partly replicated', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploadTextDataset(first.fixture, 'x\ny\n');
  const id = await first.engine.run(scatterGather, { inputs: { 0: buildDatasetInput(input) } });
  await first.fixture.ended(deriveStepJobId(id, 1, 0));
  await first.crash(second, (await countEntries(first.fixture)) - 1);
  await second.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  expect(await second.engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await second.text(id, 4)).toBe(GATHERED_TEXT);
  expect(await second.ends()).toContain('pieces ok node-b');
});

it('completes a step that was half submitted, wherever the log was cut off', async () => {
  const first = await Home.start('node-a', true);
  const input = await uploadTextDataset(first.fixture, 'x\ny\n');
  const more = buildTestWorkflow(
    ...scatterGather.steps,
    buildWorkflowStep('parameter_input', { state: { parameter_type: 'boolean', optional: false } }),
    buildToolStep('double', { one: [2, 'output'], deep: [5, 'output'] }, { when: '$(inputs.deep)' }),
  );
  const inputs = { 0: buildDatasetInput(input), 5: { kind: 'value' as const, value: false } };
  const id = await first.engine.run(more, { inputs });
  await first.fixture.ended(deriveStepJobId(id, 1, 0));
  first.fixture.jobs.lock(true);
  const begun = await countEntries(first.fixture);
  await first.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  await first.engine.ended(id);
  const [whole, last] = [summarizeRecords(await first.fixture.view()), await countEntries(first.fixture)];
  expect(last - begun).toBeGreaterThan(10);
  // A stride of three cuts the log after a job, after a dataset and inside a collection.
  for (let through = begun + 1; through < last; through += 3) {
    const fixture = await JobManagerFixture.create('node-b');
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    fixture.deps = { toolbox };
    await fixture.open();
    fixture.jobs.lock(true);
    await merge(first.fixture, fixture, through);
    const engine = await startWorkflowEngine(fixture, toolbox);
    fixture.leases.set(ANNA_ACCOUNT_ID, 2);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
    await engine.scheduler.adopt(ANNA_ACCOUNT_ID);
    expect(await engine.ended(id), `after ${through} entries`).toMatchObject({ state: 'scheduled' });
    expect(summarizeRecords(await fixture.view()), `after ${through} entries`).toEqual(whole);
    await engine.scheduler.stop();
  }
});

it('continues an invocation on the same node after an aborted handover', async () => {
  const { fixture, engine } = await Home.start('node-a', true);
  const input = await uploadTextDataset(fixture, 'a\n');
  await engine.scheduler.stop();
  const id = await engine.run(
    buildTestWorkflow(buildWorkflowStep('data_input'), buildToolStep('double', { one: [0, 'output'] })),
    {
      inputs: { 0: buildDatasetInput(input) },
    },
  );
  await fixture.log.seal(ANNA_ACCOUNT_ID);
  const clock = new ManualClock();
  const waits = new Promise<void>((resolve) => {
    const after = clock.after.bind(clock);
    clock.after = (...timer) => {
      resolve();
      return after(...timer);
    };
  });
  const again = await startWorkflowEngine(fixture, toolbox, { clock });
  await waits;
  fixture.log.unseal(ANNA_ACCOUNT_ID);
  clock.advance(60_000);
  expect(await again.ended(id)).toMatchObject({ state: 'scheduled' });
  await again.scheduler.stop();
});

/**
 * Summarises the jobs, datasets and collections, omitting their states and the hids, which the home node may change.
 */
function summarizeRecords(view: AccountView): Record<string, unknown> {
  const jobs = [...view.list('job')].map(({ id, tool, outputs }) => [id, { tool, outputs }]);
  const datasets = [...view.list('dataset')].map(({ id, name, extension, visible }) => [
    id,
    { name, extension, visible },
  ]);
  const collections = [...view.list('collection')].map(({ id, name, elements }) => [id, { name, elements }]);
  return Object.fromEntries([...jobs, ...datasets, ...collections]);
}
