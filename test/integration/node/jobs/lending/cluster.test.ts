/** Tests the lending of a cluster, jobs that need more than one core, and destinations that name an institution. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { JobIsolation } from '../../../../../node/jobs/isolation/job-isolation.js';
import { LENT_JOB_RENEW_INTERVAL_MS } from '../../../../../node/jobs/lending/lender.js';
import type { JobRunCallbacks, JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
import { BERT_ACCOUNT_ID } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { loadJobConfText, loadTpvTexts } from '../../../../fixtures/node/jobs/routing/support.js';
import { LendingNodePair } from './pair.js';

afterEach(() => LendingNodePair.removeAll());

const WAIT_MS = 600_000;
const rules = (environments: string, more = '') =>
  loadJobConfText(`execution: {default: a, environments: {${environments}}}\n${more}`);
const explanation = (pair: LendingNodePair, job: string, text: string) =>
  pair.until(() => pair.home.jobs.lendingOf(job).join(' ').includes(text));

/** A cluster that never starts a job. */
class CongestedCluster extends FakeExecutor {
  override run(spec: JobRunSpec, events: JobRunCallbacks): boolean {
    return super.run(spec, { ...events, started() {} });
  }
}

/** Creates a pair whose lender routes all jobs to Slurm, and lends it within a budget of `cores`. */
async function createClusterPair(
  cores: number,
  homeEnvironments = 'a: {runner: local}',
  executor = new FakeExecutor(9),
  batchSlots = 9,
) {
  const [atHome, atLender] = [await rules(homeEnvironments), await rules('a: {runner: slurm}')];
  const isolation = {
    ofBatchJob: async (_job: unknown, isRequired: boolean) => ({ rules: [], blobs: [], isRequired }),
  };
  const pair = await LendingNodePair.create((created) => {
    created.home.deps.routing = atHome;
    created.peer.deps = { routing: atLender, isolation: isolation as unknown as JobIsolation };
    created.peer.options = { batchSlots };
    created.lenderOptions.cluster = { cores, budgets: [], waitMs: WAIT_MS };
  });
  await pair.kill(pair.peer);
  await pair.startPeer(executor);
  pair.setLenderStatus({ running: 2, spareCores: pair.lender.spareCores() });
  return pair;
}

describe('a cluster', () => {
  it('is not lent by default', async () => {
    const pair = await createClusterPair(0);
    expect(pair.lender.spareCores()).toBe(0);
    pair.setLenderStatus({ running: 0 });
    await explanation(pair, (await pair.waiting()).job, 'jobs.lendClusterCores');
    expect(pair.offers).toEqual([]);
  });

  it("runs borrowed jobs with their cores, isolated and within the institution's budget", async () => {
    const pair = await createClusterPair(7, 'a: {runner: local, local_slots: 3}');
    await pair.home.submit('long');
    const jobs: string[] = [];
    for (const script of ['a', 'b', 'c']) jobs.push((await pair.home.submit(script)).job);
    const [last = '', ...lent] = jobs;
    await explanation(pair, last, 'lends Uppsala at most 7 cores');
    await pair.until(() => pair.peer.fake.given.length === 2);
    const spec = { cores: 3, batch: { isBorrowed: true }, work: { batchIsolation: { isRequired: true } } };
    expect(pair.peer.fake.given).toMatchObject([spec, spec]);
    pair.finish(pair.peer, lent[0] ?? '', 'done');
    await pair.until(() => pair.runs(pair.peer, last));
  });

  it('returns a job that waits too long, and then takes no other for a while', async () => {
    const pair = await createClusterPair(4, undefined, new CongestedCluster(9));
    const { job } = await pair.lent();
    const query = { tool: 'sh', toolVersion: '1', files: [] };
    pair.clock.advance(LENT_JOB_RENEW_INTERVAL_MS);
    expect(pair.lender.slot('node-a', query)).toMatchObject({
      waitMs: expect.toSatisfy((ms) => ms >= LENT_JOB_RENEW_INTERVAL_MS),
    });
    pair.clock.setBy(WAIT_MS);
    await pair.until(() => pair.givenBack.includes("the job waited too long in the queue of that node's cluster"));
    await pair.until(() => pair.home.jobs.local(job)?.state === 'queued');
    expect(pair.lender.slot('node-a', query)).toMatchObject({
      refusal: { reason: expect.stringContaining('too long') },
    });
  });

  it("gives a waiting job's place to the lender's own user", async () => {
    const pair = await createClusterPair(4, undefined, new CongestedCluster(9), 1);
    await pair.lent();
    const own = await pair.peer.submit('own', { account: BERT_ACCOUNT_ID });
    expect(pair.lender.spareCores()).toBe(0);
    await pair.until(() => pair.runs(pair.peer, own.job));
    await pair.until(() => pair.givenBack.includes("that node's own users are waiting for its cluster"));
  });
});

describe('a job with several cores', () => {
  const createPair = async (cores: number) => {
    const routing = await rules(`a: {runner: local, local_slots: ${cores}}`);
    return LendingNodePair.create((created) => {
      created.home.deps.routing = routing;
      created.lenderOptions.slots = 2;
    });
  };

  it('gets them at a lender without rules', async () => {
    const pair = await createPair(2);
    await pair.lent();
    expect(pair.peer.fake.given).toMatchObject([{ cores: 2, slots: 2 }]);
  });

  it('is not sent to a lender that has fewer', async () => {
    const pair = await createPair(3);
    await explanation(pair, (await pair.waiting()).job, '2 cores instead of 3');
  });
});

describe('a job that is routed to an institution', () => {
  const createPair = async (more = '', prepare = (_pair: LendingNodePair) => {}) => {
    const routing = await rules(`a: {remote_institution: Lyon, env: {A: b}, ${more}}, here: {runner: local}`);
    return LendingNodePair.create((created) => {
      created.home.deps.routing = routing;
      prepare(created);
    });
  };
  const OUT_OF_MEMORY = {
    state: 'error',
    failure: 'memory_limit_reached',
    exitCode: null,
    message: 'The job ran out of memory and was killed',
  } as const;

  it('waits with a reason although its home has a free slot, and runs once a node there takes it', async () => {
    const pair = await createPair();
    pair.setLenderStatus({ name: 'Paris' });
    const { job } = await pair.home.submit('x');
    await explanation(pair, job, 'No other node');
    expect(pair.home.jobs.local(job)?.reason).toMatch(/^waiting until a node of Lyon takes the job; No other node/);
    // The load that a member reports is only a hint.
    pair.setLenderStatus({ name: 'Lyon', running: 2 });
    await pair.until(() => pair.runs(pair.peer, job));
    pair.peer.fake.lose(job);
    await pair.until(() => pair.peer.fake.given.length === 2);
    pair.finish(pair.peer, job, 'far');
    expect(await pair.outcome(job)).toMatchObject({ state: 'ok', executor: 'node-b' });
    expect(pair.home.fake.given).toEqual([]);
  });

  it('is not held up by similar jobs that the lender rejects, however many they are', async () => {
    const pair = await createPair();
    const slot = pair.lender.slot.bind(pair.lender);
    pair.lender.slot = (peer, query) =>
      query.files.length > 0 ? { refusal: { of: 'job', reason: 'the inputs are too large' } } : slot(peer, query);
    const input = await pair.dataset('abc');
    for (let count = 0; count < 20; count++) await pair.home.submit('cat $in', { input });
    const { job } = await pair.home.submit('x');
    await pair.until(() => pair.runs(pair.peer, job));
    expect(pair.offers).toHaveLength(1);
  });

  it('fails as it failed there, without a run at home', async () => {
    const pair = await createPair();
    const { job } = await pair.home.submit('x');
    await pair.until(() => pair.runs(pair.peer, job));
    pair.peer.fake.finish(job, OUT_OF_MEMORY);
    expect(await pair.outcome(job)).toMatchObject({ state: 'error', message: OUT_OF_MEMORY.message, attempt: 1 });
    expect(pair.home.fake.given).toEqual([]);
  });

  it('fails with the cause if it cannot be prepared there', async () => {
    const pair = await createPair();
    pair.peer.toolbox.prepare = () => {
      throw new Error('The template is broken.');
    };
    const outcome = await pair.outcome((await pair.home.submit('x')).job);
    expect(outcome).toMatchObject({
      state: 'error',
      message: 'The template is broken.',
      executor: 'node-b',
      attempt: 1,
    });
  });

  it('fails with the cause if the lender finds its parameters invalid', async () => {
    const pair = await createPair();
    Object.assign(pair.peer.toolbox, { expand: () => ({ errors: { n: 'It is too large.' }, jobs: [] }) });
    const outcome = await pair.outcome((await pair.home.submit('x')).job);
    expect(outcome).toMatchObject({
      state: 'error',
      message: expect.stringMatching(/^Lyon .* n .*It is too large\.$/),
    });
    expect(pair.offers).toHaveLength(1);
  });

  it('fails with the cause, and is not sent, if its home cannot build the command', async () => {
    const pair = await createPair();
    pair.home.toolbox.prepare = () => {
      throw new Error('The template is broken.');
    };
    const outcome = await pair.outcome((await pair.home.submit('x')).job);
    expect([outcome.message, pair.offers]).toEqual(['The template is broken.', []]);
  });

  it('is not sent if its records render another command than its account does', async () => {
    const pair = await createPair();
    const { toolbox } = pair.home;
    const other = await pair.dataset('not an input');
    const prepare = toolbox.prepare.bind(toolbox);
    toolbox.prepare = (tool, job, context, files) => ({
      ...prepare(tool, job, context, files),
      script: `echo ${context.dataset(other) === undefined}`,
    });
    const { message } = await pair.outcome((await pair.home.submit('x')).job);
    expect([message, pair.offers]).toEqual([expect.stringContaining('Lyon, but it cannot be sent'), []]);
  });

  it('is resubmitted by the rules of its home, after their delay', async () => {
    const pair = await createPair('resubmit: {condition: memory_limit_reached, environment: here, delay: 20}');
    const { job } = await pair.home.submit('x');
    await pair.until(() => pair.runs(pair.peer, job));
    const failedAt = pair.clock.now();
    pair.peer.fake.finish(job, OUT_OF_MEMORY);
    await pair.until(() => pair.runs(pair.home, job));
    expect(pair.clock.now() - failedAt).toBeGreaterThanOrEqual(20_000);
  });

  it('fails if placement rules exclude the institution', async () => {
    const pair = await createPair('', (created) => {
      created.whyNotPlaced = 'the account is local-only';
    });
    const { message } = await pair.outcome((await pair.home.submit('x')).job);
    expect(message).toMatch(
      /^The routing rules send this job to Lyon, but it cannot be sent: the account is local-only/,
    );
  });

  it('fails if an input can never be sent', async () => {
    const pair = await createPair();
    const linked = { node: 'node-a', nodeName: 'Uppsala', uri: 'gxfiles://lab/a', size: 3, changedAt: 1 };
    const { job } = await pair.home.submit('cat $in', { input: await pair.dataset('abc', {}, { files: [], linked }) });
    expect((await pair.outcome(job)).message).toContain('an input is a link to a file on this node');
  });
});

describe('a job that needs a GPU', () => {
  const gpuRules = (gpus: number) =>
    loadTpvTexts(`tools: {sh: {cores: 1, gpus: ${gpus}}}\ndestinations: {here: {runner: local}}`);
  async function createGpuPair(lenderGpus: number) {
    const [atHome, atLender] = [await gpuRules(1), await gpuRules(lenderGpus)];
    return LendingNodePair.create(({ home, peer }) => {
      home.deps.routing = atHome;
      peer.deps.routing = atLender;
    });
  }

  it('runs at a lender that gives it one', async () => {
    const pair = await createGpuPair(1);
    await pair.lent();
    expect(pair.offers).toMatchObject([{ resources: { gpus: 1 } }]);
  });

  it('does not run at a lender that gives it none', async () => {
    const pair = await createGpuPair(0);
    // TPV rules may depend on the job's owner and parameters, so the lender decides on the offer, not on the query.
    const offer = vi.spyOn(pair.lender, 'offer');
    await pair.waiting();
    await pair.until(() => offer.mock.calls.length > 0);
    expect(await offer.mock.results[0]?.value).toMatchObject({
      reason: expect.stringContaining('0 GPUs instead of 1'),
    });
    expect(pair.peer.fake.given).toEqual([]);
  });
});
