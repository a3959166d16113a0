/** Runs real volunteers and sponsors through scripted faults. The simulator's own checks follow each scenario. */
import { createHook } from 'node:async_hooks';
import { expect, it, onTestFinished } from 'vitest';
import { runSimScenario, type SimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { hashToolInputs, parseSimToolOutput } from '../../sim/tools.js';
import type { SimUser } from '../../sim/user.js';

const SOFTWARE = {
  tools: [{ id: 'caller' }, { id: 'mapper', readsGenome: true }, { id: 'sampler', varies: true }],
  genomes: { hg38: 'ACGT' },
};
const SPONSOR = { ...SOFTWARE, options: { 'jobs.slots': 1, 'volunteers.checkEvery': 1_000_000 } };
const READS = 'reads\n';

/** Uppsala has one slot, and checks only the results that it must. */
async function annaAtSponsor(scene: SimScenarioDriver) {
  const { world } = scene;
  const uppsala = scene.node('Uppsala');
  const anna = await scene.user('anna', uppsala);
  const reads = await scene.dataset(anna, READS);
  uppsala.runMs = 5000;
  const viewOf = (user: SimUser) => world.until(user.ask('reads the log', ({ log }, account) => log.view(account)));
  const submit = async (count: number, { tool = 'caller', user = anna, input = reads } = {}) => {
    const jobs = [];
    for (let left = count; left > 0; left--)
      jobs.push({ user, ...(await scene.run(user, tool, input, tool === 'mapper' ? { ref: 'hg38' } : {})) });
    return jobs;
  };
  /** Waits until the jobs have succeeded, and returns where each ran and what it wrote. */
  const finish = async (jobs: Awaited<ReturnType<typeof submit>>) => {
    const results = [];
    for (const { user, job, output } of jobs) {
      const { state, text } = await scene.result(user, output);
      expect(state, text).toBe('ok');
      const metrics = (await viewOf(user)).get('job', job)?.outcome?.metrics;
      results.push({ job, text, volunteer: metrics?.volunteer, check: metrics?.volunteer_check });
    }
    return results;
  };
  const isRight = ({ text }: { text: string }) => parseSimToolOutput(text).input === hashToolInputs([READS]);
  return { scene, world, uppsala, anna, viewOf, submit, finish, isRight };
}

function runWithSponsor(
  play: (at: Awaited<ReturnType<typeof annaAtSponsor>>) => Promise<void>,
  setups: SimScenario['setups'] = {},
) {
  return runSimScenario({
    nodes: 3,
    setups: { Uppsala: SPONSOR, Freiburg: SOFTWARE, Lyon: SOFTWARE, ...setups },
    play: async (scene) => play(await annaAtSponsor(scene)),
  });
}

const countRuns = (node: NodeMachine) => node.services.domain.volunteers.summary().running;

it('volunteers get work, and no job fails when they are killed, frozen, paused, stopped or revoked', () =>
  runWithSponsor(async ({ scene, world, uppsala, submit, finish, isRight }) => {
    // Synchronous zlib calls create a resource too, so only the resources that call back count.
    const [types, calledBack] = [new Map<number, string>(), new Set<string | undefined>()];
    const hook = createHook({
      init: (id, type) => void (/ZLIB|FSREQ|PROCESS|WORKER/.test(type) && types.set(id, type)),
      before: (id) => void (types.has(id) && calledBack.add(types.get(id))),
    }).enable();
    onTestFinished(() => void hook.disable());
    const [pc, steady] = [await scene.volunteer(uppsala), await scene.volunteer(uppsala, { cores: 1 })];
    [pc.runMs, steady.runMs] = [4000, 4000];
    const first = await finish([...(await submit(8)), ...(await submit(4, { tool: 'mapper' }))]);
    expect(new Set(first.map(({ volunteer, check }) => `${volunteer} ${check}`))).toEqual(
      new Set(['undefined undefined', 'pc1 passed', 'pc1 unchecked', 'pc2 passed', 'pc2 unchecked']),
    );

    const interrupt = async (fault: () => unknown, repair: () => unknown) => {
      const jobs = await submit(4);
      await scene.until('pc1 runs a job', () => pc.running.describe().runs.some(({ state }) => state === 'running'));
      await fault();
      expect((await finish(jobs)).filter((one) => one.volunteer === 'pc1' || !isRight(one))).toEqual([]);
      await repair();
      await world.pass(10_000);
    };
    const start = () => world.until(pc.start());
    let wake = () => {};
    await interrupt(() => pc.cutPower(), start);
    // The sponsor uses the connection from before the power cut until its keep-alive fails, at a random time.
    await world.pass(world.network.options.deafMs.max);
    await interrupt(
      () => (wake = pc.freeze()),
      () => wake(),
    );
    await interrupt(
      () => pc.running.setPaused(true, true),
      () => pc.running.setPaused(false),
    );
    await interrupt(() => world.until(pc.stop()), start);
    await interrupt(
      () => world.until(uppsala.command('pool-revoke', { name: 'pc1' })),
      () => expect(pc.isRunning).toBe(false),
    );
    expect(pc.listFiles().filter((file) => file.includes(READS))).toEqual([]);
    // Virtual time would not wait for a thread or a process.
    expect([...calledBack]).toEqual([]);
  }));

it('a volunteer pauses outside its hours, in use and on battery, returns its jobs after 30 seconds, and resumes', () =>
  runWithSponsor(async ({ scene, world, uppsala, submit, finish }) => {
    const now = () => uppsala.services.core.runtime.clock.now();
    const inMinutes = (count: number) => new Date(now() + count * 60_000).toTimeString().slice(0, 5);
    const hours = `${inMinutes(4)}-${inMinutes(2)}`;
    const pc = await scene.volunteer(uppsala, { conditions: { hours, onlyWhenIdle: true, onlyOnMains: true } });
    pc.runMs = 600_000;
    const status = () => pc.running.describe();
    const isRunning = () => status().runs.some(({ state }) => state === 'running');
    for (const [reason, read] of [
      [`it works only during ${hours}`, () => ({})],
      ['its owner is using it', () => ({ usedAt: now() })],
      ['it is on battery power', () => ({ isOnBattery: true })],
    ] as const) {
      const jobs = await submit(4);
      await scene.until('pc1 runs a job', isRunning);
      pc.readings = read();
      await scene.until('pc1 pauses', () => status().state === 'paused');
      await world.pass(25_000);
      expect([status().reason, isRunning()]).toEqual([reason, true]);
      await world.pass(15_000);
      expect(status().runs).toEqual([]);
      expect((await finish(jobs)).filter(({ volunteer }) => volunteer !== undefined)).toEqual([]);
      pc.readings = {};
      await scene.until('pc1 resumes', () => status().state === 'waiting');
    }
    pc.runMs = 1000;
    expect((await finish(await submit(4))).map(({ volunteer }) => volunteer)).toContain('pc1');
  }));

it('a volunteer that starts to lie is suspended, and the owner is warned soon after the new home returns', () =>
  runWithSponsor(async ({ scene, world, uppsala, anna, viewOf, submit, finish }) => {
    const pc = await scene.volunteer(uppsala);
    pc.runMs = 1000;
    await finish(await submit(4));
    pc.lies = true;
    const wrong = (await finish(await submit(4))).filter(({ volunteer }) => volunteer === 'pc1');
    expect(new Set(wrong.map(({ check }) => check))).toEqual(new Set(['unchecked']));

    const bea = await scene.user('bea', uppsala);
    const input = await scene.dataset(bea);
    const freiburg = scene.node('Freiburg');
    await scene.rehome(anna, freiburg);
    anna.staysAt = freiburg;
    const mend = scene.cutOff(uppsala, [freiburg]);
    // The first result of another tool is always checked.
    const checked = await finish(await submit(3, { tool: 'mapper', user: bea, input }));
    expect(checked.map(({ check }) => check)).toContain('failed');
    await world.pass(20_000);
    expect(pc.record).toMatchObject({ standing: 'suspended', owesWarnings: true });
    mend();
    await world.pass(60_000);
    const warnings = JSON.stringify([...(await viewOf(anna)).list('notification')]);
    expect(wrong.filter(({ job }) => !warnings.includes(job))).toEqual([]);
  }));

it("a machine that damages files fails its probe before it gets a user's job", () =>
  runWithSponsor(async ({ scene, uppsala, submit, finish }) => {
    const jobs = await submit(4);
    const pc = await scene.volunteer(uppsala, { lies: true });
    expect((await finish(jobs)).flatMap(({ volunteer }) => volunteer ?? [])).toEqual([]);
    expect(pc.record).toMatchObject({ standing: 'suspended', jobs: 0, reason: expect.stringContaining('test file') });
  }));

it('three new volunteers cost one check, which runs beside its job', () =>
  runWithSponsor(async ({ scene, world, uppsala, submit, finish }) => {
    for (let left = 3; left > 0; left--) (await scene.volunteer(uppsala, { cores: 1 })).runMs = 60_000;
    const began = world.time.now;
    const jobs = await submit(4);
    uppsala.runMs = 60_000;
    expect((await finish(jobs)).flatMap(({ check }) => check ?? []).sort()).toEqual([
      'passed',
      'unchecked',
      'unchecked',
    ]);
    expect(world.time.now - began).toBeLessThan(90_000);
  }));

it('a sponsor without a free slot holds back only the job that it checks', () =>
  runWithSponsor(async ({ scene, uppsala, submit, finish }) => {
    (await scene.volunteer(uppsala, { cores: 1 })).runMs = 1000;
    uppsala.runMs = 90_000;
    const jobs = await submit(12);
    await scene.world.pass(60_000);
    expect(jobs.flatMap(({ job }) => uppsala.parts.jobs.local(job)?.state ?? [])).toEqual(['running', 'queued']);
    uppsala.runMs = 1000;
    await finish(jobs);
  }));

it('a tool whose output varies, or that fails only on the volunteer, suspends nobody and fails no job', () =>
  runWithSponsor(async ({ scene, uppsala, submit, finish }) => {
    const pc = await scene.volunteer(uppsala, { failingTools: ['caller'] });
    const results = await finish([...(await submit(3, { tool: 'sampler' })), ...(await submit(3))]);
    expect(results.map(({ check }) => check)).toContain('inconclusive');
    expect(pc.record?.standing).toBe('active');
  }));

it('a check keeps its outputs if the disk fills up just after they were stored', () =>
  runWithSponsor(async ({ scene, world, uppsala, submit, finish }) => {
    await scene.volunteer(uppsala);
    uppsala.onCommit = (ops) => {
      uppsala.isFull ||= ops.some((op) => 'value' in op && String(op.value).includes('"ours"'));
    };
    const jobs = await submit(3, { tool: 'sampler' });
    await world.pass(120_000, () => uppsala.isFull);
    expect(uppsala.isFull).toBe(true);
    await world.pass(3000);
    Object.assign(uppsala, { isFull: false, onCommit: () => {} });
    await finish(jobs);
  }));

it("a volunteer's first empty result of a tool is checked, although both have passed other checks", () =>
  runWithSponsor(async ({ scene, world, uppsala, submit, finish, isRight }) => {
    const complete = await scene.volunteer(uppsala);
    complete.runMs = 1000;
    await finish(await submit(4));
    await world.until(complete.stop());
    const lacking = await scene.volunteer(uppsala);
    lacking.runMs = 1000;
    await finish(await submit(4, { tool: 'mapper' }));
    expect(lacking.record).toMatchObject({ hasPassed: true });
    [lacking.lies, lacking.isMute] = [true, true];
    expect((await finish(await submit(4))).filter((one) => !isRight(one))).toEqual([]);
    expect(lacking.record?.standing).toBe('suspended');
  }));

it('a volunteer gets only the jobs whose owners allow it', () =>
  runWithSponsor(
    async ({ scene, world, uppsala, anna, submit, finish }) => {
      const [local, shy] = [await scene.user('local', uppsala), await scene.user('shy', uppsala)];
      const [guest, stranger] = [
        await scene.user('guest', scene.node('Freiburg')),
        await scene.user('stranger', scene.node('Lyon')),
      ];
      await world.until(uppsala.command('user-local-only', { login: local.name, localOnly: true }));
      local.isLocalOnly = true;
      await world.until(shy.optOutOfVolunteers());
      for (const user of [guest, stranger]) await scene.rehome(user, uppsala);
      await scene.volunteer(uppsala);
      const isVolunteered = async (user: SimUser, input: string) =>
        (await finish(await submit(3, { user, input }))).some(({ volunteer }) => volunteer !== undefined);
      expect(await isVolunteered(guest, await scene.dataset(guest))).toBe(true);
      for (const user of [local, shy, stranger])
        expect(await isVolunteered(user, await scene.dataset(user)), user.name).toBe(false);
      expect(await isVolunteered(anna, await world.until(anna.uploadRestricted()))).toBe(false);
    },
    { Freiburg: { ...SOFTWARE, options: { 'replication.mayUseVolunteersOf': ['Uppsala'] } } },
  ));

it("runs on volunteers outlast their sponsor's crash, and end well when it drains", () =>
  runWithSponsor(async ({ scene, world, uppsala, anna, submit, finish, isRight }) => {
    const pc = await scene.volunteer(uppsala);
    pc.runMs = 1000;
    await finish(await submit(3));
    pc.runMs = 30_000;
    const before = await submit(4);
    await scene.until('the volunteer is busy', () => countRuns(uppsala) === 2);
    await world.pass(1000);
    await scene.restart(uppsala);
    expect((await finish(before)).filter(({ volunteer }) => volunteer === 'pc1').length).toBeGreaterThanOrEqual(2);

    const during = await submit(4);
    await scene.until('the volunteer is busy', () => countRuns(uppsala) === 2);
    await scene.drain(uppsala);
    await world.until(anna.comeBack());
    expect((await finish(during)).every(isRight)).toBe(true);
  }));

it("a busy user's account returns to its restarted sponsor once a volunteer is idle there", () =>
  runWithSponsor(
    async ({ scene, world, uppsala, anna, submit, finish }) => {
      const pc = await scene.volunteer(uppsala);
      await world.until(pc.stop());
      for (const node of world.nodes) node.runMs = 100_000;
      pc.runMs = 1000;
      await world.until(uppsala.terminate());
      await world.until(anna.comeBack());
      const jobs = await submit(6);
      await scene.restart(uppsala);
      await world.pass(20_000);
      const home = scene.homeOf(anna) as NodeMachine;
      expect(home.name).not.toBe('Uppsala');
      const explanation = await world.until(home.command('job-explain', { job: jobs[5]?.job }));
      expect(JSON.stringify(explanation)).toContain('preferred node is Uppsala, and volunteers');

      uppsala.runMs = 5000;
      await world.until(pc.start());
      await world.pass(15_000);
      expect(scene.homeOf(anna)?.name).toBe('Uppsala');
      await world.until(anna.comeBack());
      const job = (await finish(jobs)).find(({ volunteer }) => volunteer === 'pc1')?.job;
      expect(job).toBeDefined();
      const plan = await world.until(uppsala.command('drain', { dryRun: true }));
      expect(JSON.stringify(plan)).toContain('this node has 1 volunteer, running 0 jobs');
    },
    { Freiburg: SPONSOR, Lyon: SPONSOR },
  ));

it('a restored sponsor uses its volunteers only after they are reinstated', () =>
  runWithSponsor(async ({ scene, world, uppsala, anna, submit, finish, isRight }) => {
    const pc = await scene.volunteer(uppsala);
    pc.runMs = 4000;
    const before = await submit(4);
    await scene.until('the volunteer is busy', () => countRuns(uppsala) === 2);
    const backup = uppsala.backUp();
    await finish(before);
    await scene.untilSafe(anna, uppsala);
    scene.putBack(uppsala, backup);
    uppsala.rejoin();
    await scene.restart(uppsala);
    await world.pass(60_000);
    await scene.rehome(anna, uppsala);
    expect((await finish(before)).every(isRight)).toBe(true);
    const isUsed = async () => (await finish(await submit(3))).some(({ volunteer }) => volunteer === 'pc1');
    expect(await isUsed()).toBe(false);
    await world.until(uppsala.command('pool-reinstate', { name: 'pc1' }));
    expect(await isUsed()).toBe(true);
  }));

it("a volunteer's run and its checks do not count as crashes when the account returns to the sponsor", () =>
  runWithSponsor(
    async ({ scene, world, uppsala, anna, submit, finish, isRight }) => {
      const pc = await scene.volunteer(uppsala);
      await scene.until('pc1 has passed its probe', () => pc.record?.isProbed === true);
      [pc.lies, pc.runMs] = [true, 1000];
      const jobs = await submit(2);
      await scene.until('a job has its third attempt', () =>
        [...uppsala.parts.jobs.watched.keeper.all()].some(({ attempt, phase }) => attempt === 3 && phase === 'running'),
      );
      await world.pass(1000);
      uppsala.kill();
      await scene.rehome(anna, scene.node('Freiburg'));
      await scene.restart(uppsala);
      await world.pass(30_000);
      await scene.rehome(anna, uppsala);
      expect((await finish(jobs)).every(isRight)).toBe(true);
    },
    // Without the tool, the other nodes cannot finish the job meanwhile.
    { Freiburg: {}, Lyon: {} },
  ));

it("a borrowed job runs on the lender's volunteer only until its owner opts out", () =>
  runWithSponsor(
    async ({ scene, world, uppsala, submit, finish }) => {
      const freiburg = scene.node('Freiburg');
      const user = await scene.user('guest', freiburg);
      const input = await scene.dataset(user);
      const pc = await scene.volunteer(uppsala);
      for (const machine of [uppsala, freiburg, pc]) machine.runMs = 200_000;
      await submit(1);
      const jobs = await submit(2, { user, input });
      await scene.until('the volunteer has the job', () => countRuns(uppsala) === 1);
      await world.pass(65_000);
      expect(countRuns(uppsala)).toBe(1);
      await world.until(user.optOutOfVolunteers());
      await world.pass(65_000);
      expect(countRuns(uppsala)).toBe(0);
      freiburg.runMs = 1000;
      await world.pass(80_000);
      expect((await finish(jobs)).map(({ volunteer }) => volunteer)).toEqual([undefined, undefined]);
    },
    {
      Uppsala: { ...SPONSOR, options: { ...SPONSOR.options, 'jobs.lend': true } },
      Freiburg: {
        ...SOFTWARE,
        options: { 'jobs.slots': 1, 'jobs.offload': true, 'replication.mayUseVolunteersOf': ['Uppsala'] },
      },
    },
  ));
