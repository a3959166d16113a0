import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { HandlerPool } from '../../../../../node/jobs/handler/handler-pool.js';
import { lastExecutor } from '../../../../../node/jobs/handover/job-handover.js';
import type { JobExecutor, RunEvents, RunSpec } from '../../../../../node/jobs/run-spec.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { deriveStepJobId, resolveStepOutput } from '../../../../../node/workflows/invocations/progress.js';
import type { AccountView } from '../../../../../protocol/account/records.js';
import { viewToCanonicalJson } from '../../../../../protocol/log/view.js';
import { collectionTools, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { ANNA, removeWorlds, World } from '../../../../fixtures/node/jobs/world.js';
import {
  connections,
  dataset,
  type Engine,
  engineOf,
  step,
  toolStep,
  uploaded,
  workflow,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { createHandlerPool } from '../../jobs/real-handlers.js';

let toolbox: Toolbox;
const nodes: Home[] = [];
let epoch = 1;

beforeAll(async () => {
  toolbox = await collectionTools({ bundled: true });
});

afterAll(() => {
  removeCollectionTools();
});

afterEach(async () => {
  for (const node of nodes.splice(0)) await node.stop();
  await removeWorlds();
  epoch = 1;
});

/** Runs jobs for real, and tells of no end while it is held. */
class HeldExecutor implements JobExecutor {
  private kept: (() => void)[] = [];
  isHeld = false;

  constructor(private readonly pool: HandlerPool) {}

  run(spec: RunSpec, events: RunEvents): boolean {
    return this.pool.run(spec, {
      started: (at) => events.started(at),
      waiting: () => events.waiting(),
      lost: (reason) => events.lost(reason),
      finished: (result) => {
        if (this.isHeld) this.kept.push(() => events.finished(result));
        else events.finished(result);
      },
    });
  }

  letGo(): void {
    this.isHeld = false;
    for (const tell of this.kept.splice(0)) tell();
  }

  slots = () => this.pool.slots();
  free = () => this.pool.free();
  cancel = (job: string, attempt: number) => this.pool.cancel(job, attempt);
  onFree = (listener: () => void) => this.pool.onFree(listener);
}

class Home {
  private constructor(
    readonly world: World,
    readonly runs: HeldExecutor,
    private readonly pool: HandlerPool,
    public engine: Engine,
  ) {}

  static async start(name: string, isHome = false): Promise<Home> {
    const world = await World.create(name);
    if (!isHome) world.leases.set(ANNA, undefined);
    const pool = createHandlerPool();
    const runs = new HeldExecutor(pool);
    const bringBlob = (_: string, blob: string) => bring(world, blob);
    const home = () => nodes.find((node) => node.world.leases.current(ANNA)?.epoch === epoch)?.world.jobs.across;
    world.executor = runs;
    world.deps = {
      toolbox,
      bringBlob,
      home: {
        deliver: async (account, outcome, signal) => home()?.acceptOutcome(account, outcome, name, signal),
        gaveUp: async (account, job, reason) => home()?.acceptGaveUp(account, job, name, reason),
      },
    };
    await pool.start();
    await world.open();
    const node = new Home(world, runs, pool, await engineOf(world, toolbox, { bringBlob }));
    nodes.push(node);
    return node;
  }

  /** Becomes the home with what it has of the log; `former` still runs what it ran. */
  async adopt(former?: Home): Promise<void> {
    const { world, engine } = this;
    epoch += 1;
    world.leases.set(ANNA, epoch);
    await world.log.adopted(ANNA);
    const peer = former?.world.node;
    const open = [...(await world.view()).list('job')].filter(({ outcome }) => outcome === undefined);
    const running = open.filter(({ attempts }) => peer !== undefined && lastExecutor(attempts) === peer);
    await world.jobs.across.adopt(ANNA, new Map(running.map(({ id }) => [id, { peer: peer ?? '' }])));
    await engine.scheduler.adopt(ANNA);
  }

  /** As a drain does it. */
  async handOver(next: Home): Promise<void> {
    const { world, engine } = this;
    world.jobs.stopTaking({ keepUploads: true });
    await world.log.seal(ANNA);
    world.leases.set(ANNA, undefined);
    engine.scheduler.release(ANNA);
    await world.jobs.across.release(ANNA);
    await merge(world, next.world);
    await next.adopt(this);
  }

  /** Dies; the next home has what was copied before, of the log no more than the entries `through`. */
  async crash(next: Home, through?: number): Promise<void> {
    await merge(this.world, next.world, through);
    await this.engine.scheduler.stop();
    await this.world.crash();
    await next.adopt();
  }

  async text(invocation: string, at: number): Promise<string> {
    const given = resolveStepOutput(this.engine.invocations.get(await this.world.view(), invocation), at, 'out');
    if (given.is !== 'known' || given.value.kind !== 'dataset') throw new Error(`step ${at} has no dataset`);
    const { id } = given.value;
    const { job = '' } = (await this.world.view()).get('dataset', id) ?? {};
    expect(await this.world.ended(job)).toMatchObject({ state: 'ok' });
    return (await this.world.bytes(id)).toString();
  }

  /** Every job but uploads: its tool, and who brought it to its end. */
  async ends(): Promise<string[]> {
    const jobs = [...(await this.world.view()).list('job')].filter(({ tool }) => tool !== '__DATA_FETCH__');
    return jobs.map(({ tool, outcome }) => `${tool} ${outcome?.state} ${outcome?.executor}`).sort();
  }

  async stop(): Promise<void> {
    await this.engine.scheduler.stop();
    await this.world.jobs.stop().catch(() => {});
    await this.pool.stop();
  }
}

async function bring(to: World, blob: string): Promise<void> {
  const holder = nodes.find(({ world }) => world !== to && world.blobs.has(blob));
  if (holder === undefined) throw new Error('nobody has it');
  await to.blobs.put(holder.world.blobs.read(blob));
}

/** `through`: the last entry of a segment that comes along. */
async function merge(from: World, to: World, through?: number): Promise<void> {
  for (const key of Object.keys(await from.log.vector(ANNA))) {
    const [account = '', at, writer = ''] = key.split('/');
    const run = await from.log.read({ account, epoch: Number(at), writer }, 1, 1_000_000, through);
    if (run !== undefined) await to.log.receive(run);
  }
}

/** How many entries this home has written. */
async function length({ log }: World): Promise<number> {
  return Object.values(await log.vector(ANNA))[0]?.seq ?? 0;
}

const spread = workflow(
  step('data_input'),
  toolStep('pieces', { one: [0, 'output'] }),
  step('pause', { connections: connections({ input: [1, 'parts'] }) }),
  toolStep('double', { one: [2, 'output'] }, { state: { label: '-' } }),
  toolStep('gather', { parts: [3, 'out'] }),
);
const SPREAD = 'a:x\nx\n-\nb:y\ny\n-\n';

it('goes on at the next home, which waits for the step that still runs at the former', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploaded(first.world, 'x\ny\n');
  first.runs.isHeld = true;
  const id = await first.engine.run(spread, { inputs: { 0: dataset(input) } });
  await first.world.untilState(deriveStepJobId(id, 1, 0), 'running');
  await first.handOver(second);
  await second.engine.invocations.review(ANNA, id, 2, true);
  first.runs.letGo();
  expect(await second.engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await second.text(id, 4)).toBe(SPREAD);
  expect(await second.ends()).toEqual(['double ok node-b', 'double ok node-b', 'gather ok node-b', 'pieces ok node-a']);
});

it('is taken up after a crash where it waits for what a job finds, for a condition, and for a person', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploaded(first.world, 'x\ny\n');
  first.runs.isHeld = true;
  const waiting = workflow(
    ...spread.steps,
    toolStep('double', { one: [0, 'output'] }, { state: { label: 'yes' } }),
    toolStep('double', { one: [0, 'output'], note: [5, 'out'] }, { when: '$(inputs.note.endsWith("yes"))' }),
    toolStep('double', { one: [0, 'output'], note: [5, 'out'] }, { when: '$(inputs.note.endsWith("no"))' }),
  );
  const id = await first.engine.run(waiting, { inputs: { 0: dataset(input) } });
  await first.world.untilState(deriveStepJobId(id, 1, 0), 'running');
  await first.world.untilState(deriveStepJobId(id, 5, 0), 'running');
  await first.crash(second);
  await second.engine.invocations.review(ANNA, id, 2, true);
  expect(await second.engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await second.text(id, 4)).toBe(SPREAD);
  expect(await second.text(id, 6)).toBe('x\ny\nx\ny\nend\n');
  expect(await second.ends()).toEqual([
    ...Array.from({ length: 4 }, () => 'double ok node-b'),
    'double skipped node-b',
    'gather ok node-b',
    'pieces ok node-b',
  ]);
});

it('is the same steps when two homes that do not hear each other go on with it', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploaded(first.world, 'x\ny\n');
  const id = await first.engine.run(spread, { inputs: { 0: dataset(input) } });
  await first.world.ended(deriveStepJobId(id, 1, 0));
  await merge(first.world, second.world);
  await second.adopt();
  const both = [first, second];
  for (const { engine } of both) await engine.invocations.review(ANNA, id, 2, true);
  for (const { engine } of both) expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  for (const node of both) expect(await node.text(id, 4)).toBe(SPREAD);
  const before = things(await second.world.view());
  await merge(first.world, second.world);
  await merge(second.world, first.world);
  const [one, other] = [await first.world.view(), await second.world.view()];
  expect(viewToCanonicalJson(one)).toBe(viewToCanonicalJson(other));
  expect(things(one)).toEqual(before);
  expect(await first.ends()).toEqual(['double ok node-b', 'double ok node-b', 'gather ok node-b', 'pieces ok node-a']);
});

it('runs a job again of whose end not everything had arrived', async () => {
  const [first, second] = [await Home.start('node-a', true), await Home.start('node-b')];
  const input = await uploaded(first.world, 'x\ny\n');
  const id = await first.engine.run(spread, { inputs: { 0: dataset(input) } });
  await first.world.ended(deriveStepJobId(id, 1, 0));
  await first.crash(second, (await length(first.world)) - 1);
  await second.engine.invocations.review(ANNA, id, 2, true);
  expect(await second.engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await second.text(id, 4)).toBe(SPREAD);
  expect(await second.ends()).toContain('pieces ok node-b');
});

it('completes a step that was half submitted, wherever the log was cut off', async () => {
  const first = await Home.start('node-a', true);
  const input = await uploaded(first.world, 'x\ny\n');
  const more = workflow(
    ...spread.steps,
    step('parameter_input', { state: { parameter_type: 'boolean', optional: false } }),
    toolStep('double', { one: [2, 'output'], deep: [5, 'output'] }, { when: '$(inputs.deep)' }),
  );
  const inputs = { 0: dataset(input), 5: { kind: 'value' as const, value: false } };
  const id = await first.engine.run(more, { inputs });
  await first.world.ended(deriveStepJobId(id, 1, 0));
  first.world.jobs.lock(true);
  const begun = await length(first.world);
  await first.engine.invocations.review(ANNA, id, 2, true);
  await first.engine.ended(id);
  const [whole, last] = [things(await first.world.view()), await length(first.world)];
  expect(last - begun).toBeGreaterThan(10);
  // By threes it ends behind a job, behind a dataset, and within a collection.
  for (let through = begun + 1; through < last; through += 3) {
    const world = await World.create('node-b');
    world.leases.set(ANNA, undefined);
    world.deps = { toolbox };
    await world.open();
    world.jobs.lock(true);
    await merge(first.world, world, through);
    const engine = await engineOf(world, toolbox);
    world.leases.set(ANNA, 2);
    await world.jobs.across.adopt(ANNA);
    await engine.scheduler.adopt(ANNA);
    expect(await engine.ended(id), `after ${through} entries`).toMatchObject({ state: 'scheduled' });
    expect(things(await world.view()), `after ${through} entries`).toEqual(whole);
    await engine.scheduler.stop();
  }
});

it('goes on where it is when its log was sealed for a hand-over that did not come about', async () => {
  const { world, engine } = await Home.start('node-a', true);
  const input = await uploaded(world, 'a\n');
  await engine.scheduler.stop();
  const id = await engine.run(workflow(step('data_input'), toolStep('double', { one: [0, 'output'] })), {
    inputs: { 0: dataset(input) },
  });
  await world.log.seal(ANNA);
  const clock = new ManualClock();
  const waits = new Promise<void>((resolve) => {
    const after = clock.after.bind(clock);
    clock.after = (...timer) => {
      resolve();
      return after(...timer);
    };
  });
  const again = await engineOf(world, toolbox, { clock });
  await waits;
  world.log.unseal(ANNA);
  clock.advance(60_000);
  expect(await again.ended(id)).toMatchObject({ state: 'scheduled' });
  await again.scheduler.stop();
});

/** What there is, apart from how far it is and from numbers, which the home settles. */
function things(view: AccountView): Record<string, unknown> {
  const jobs = [...view.list('job')].map(({ id, tool, outputs }) => [id, { tool, outputs }]);
  const datasets = [...view.list('dataset')].map(({ id, name, extension, visible }) => [
    id,
    { name, extension, visible },
  ]);
  const collections = [...view.list('collection')].map(({ id, name, elements }) => [id, { name, elements }]);
  return Object.fromEntries([...jobs, ...datasets, ...collections]);
}
