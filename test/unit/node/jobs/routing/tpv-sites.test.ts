/** What sites do with TPV: their own files over a published one, keys for whole repositories, helpers, slips of the pen. */
import { describe, expect, it } from 'vitest';
import { formatRoutingProblem } from '../../../../../node/jobs/routing/problems.js';
import { fromConf, fromTpv, GB, job, levels, placed, said } from '../../../../fixtures/node/jobs/routing/support.js';

const HERE = 'destinations: {here: {runner: local}}';

describe('a figure that names itself', () => {
  it('is named with its file, line and entity', async () => {
    const routing = await fromTpv('tools:\n x:\n  mem: 4\n  rules:\n  - if: input_size > 2\n    mem: mem * 2', HERE);
    expect(routing.problems.map(formatRoutingProblem)).toEqual([
      expect.stringMatching(/^rule 1 of tool x \(.*tpv0.yml:6\): `mem` depends on itself/),
    ]);
    expect(placed(routing.route(job('x'))).memoryMb).toBe(4096);
  });

  it('reads the context, and at a destination what the job came with', async () => {
    const routing = await fromTpv(`
tools: {x: {context: {mem: 3}, mem: mem * 2, cores: 8}}
destinations: {d: {runner: local, max_cores: 2, rules: [{if: cores > 4, mem: mem * 2}]}}`);
    expect(routing.problems).toEqual([]);
    expect(placed(routing.route(job('x')))).toMatchObject({ cores: 2, memoryMb: 12 * 1024 });
  });
});

describe('a key for a whole repository', () => {
  it('goes by the addresses that the files spell out, and says when it goes by the name', async () => {
    const routing = await fromTpv(
      `
tools:
  shed.org/repos/o/kit/.*: {cores: 3}
  .*/p/.*: {cores: 5}
  shed\\.org/repos/o/kit/Sorter/.*: {}
  shed.org/repos/p/other/kit_like/.*: {}
  shed.org/repos/q/other/kit_apart/.*: {}`,
      HERE,
    );
    const ids = ['Sorter', 'kit_like', 'kit_apart', 'kit_new', 'cat1'];
    expect(ids.map((id) => placed(routing.route(job(id))).cores)).toEqual([3, 5, 1, 3, 1]);
    expect(ids.filter((id) => routing.route(job(id)).steps.join().includes('name suggests'))).toEqual(['kit_new']);
    expect(levels(routing)).toEqual(['note tool shed.org/repos/o/kit/.*']);
  });
});

describe('what comes later', () => {
  it("replaces a user's bound at a destination, and says so with a mend that works", async () => {
    const files = (bound: string) =>
      fromTpv('tools: {x: {cores: 16}}\nusers: {ada@: {max_cores: 4}}', `destinations: {d: {runner: local, ${bound}}}`);
    const lifted = await files('max_cores: 12');
    expect(placed(lifted.route(job('x'))).cores).toBe(12);
    expect(lifted.route(job('x')).steps.join()).toContain('max_cores is 12, in place of the 4 of user ada@');
    expect(levels(lifted)).toEqual(['note destination d']);
    const mended = await files(
      /write `(\w+): (.*)`/
        .exec(lifted.problems[0]?.message ?? '')
        ?.slice(1)
        .join(': "')
        .concat('"') ?? '',
    );
    expect(placed(mended.route(job('x'))).cores).toBe(4);
    expect(placed(mended.route(job('x', { user: { ...job('x').user, email: 'bo@x.org' } }))).cores).toBe(12);
  });

  it('replaces a narrower key, and says so', async () => {
    const routing = await fromTpv('tools: {sort_bam: {cores: 8, mem: 2}}', 'tools: {.*: {cores: 2}}', HERE);
    const route = routing.route(job('sort_bam'));
    expect(placed(route)).toMatchObject({ cores: 2, memoryMb: 2048 });
    expect(route.steps.join()).toMatch(/tpv1.yml:1\), which replaces cores\./);
  });

  it('lays its parent over the earlier file, whose own parent stays', async () => {
    const routing = await fromTpv(
      'tools: {java: {abstract: true, env: {A: a}}, x: {inherits: java, cores: 2, mem: 1}}',
      'tools: {big: {abstract: true, cores: 8, mem: 8}, x: {inherits: big, mem: 4}}',
      HERE,
    );
    expect(placed(routing.route(job('x')))).toMatchObject({ cores: 8, memoryMb: 4096, env: { A: 'a' } });
  });
});

describe('a key that nothing reads', () => {
  it.each([
    ['tool: {x: {cores: 2}}', 'error the file', 'Write `tools`'],
    ['global: {default_inherit: d}', 'error global', 'Write `default_inherits`'],
    ['pools: {gpu: {}}', 'waits the file', '`pools`'],
    ['destinations: {here: {max_acepted_mem: 2}}', 'error destination here', 'Write `max_accepted_mem`'],
  ])('holds every job when it may be meant for all: %s', async (text, level, mend) => {
    const routing = await fromTpv(text, HERE);
    expect(levels(routing)).toEqual([level]);
    expect(said(routing.route(job('y')))).toMatch(new RegExp(`^waits: .*${mend}`));
  });

  it('holds no job as a remark, behind a false condition, or once it is taken back', async () => {
    const routing = await fromTpv(
      `
x-shared: {cores: 2}
tools:
  default: {cores: 2}
  base: {abstrcat: true, description: A parent.}
  x: {inherits: base, memory: 8, rules: [{if: input_size > 5, cpus: 2}]}`,
      'tools: {x: {memory: null}}',
      HERE,
    );
    expect(levels(routing)).toEqual(['note tool base', 'note tool default', 'error rule 1 of tool x']);
    expect([GB, 6 * GB].map((inputBytes) => routing.route(job('x', { inputBytes })).is)).toEqual(['placed', 'waits']);
  });

  it.each([
    'tools: [{id: x, enviroment: big}]',
    'limit: []',
    'execution: {defualt: a, environments: {a: {runner: local}}}',
    'execution: {environments: {a: {runner: local, local_slot: 4}}}',
    'execution: {environments: {a: {runner: local, resubmits: []}}}',
  ])('holds jobs in job_conf when it is nearly a known one: %s', async (text) => {
    const routing = await fromConf(text);
    expect(levels(routing).join()).toContain('error');
    expect(said(routing.route(job('x')))).toMatch(/^waits: .*Write `\w+`, or take it out\.$/);
  });
});

describe('the helpers', () => {
  it.each([
    ["tool_version_eq(tool, '2.10.0+galaxy2')", true],
    ["tool_version_gt(tool, '2.9')", true],
    ["tool_version_lte(tool, '2.10')", false],
    ["tool_version_lt(tool, '2.10+galaxy3')", true],
    ["tool_version_gte(tool, '2.10+galaxy10')", true],
    ["job_args_match(job, app, {'index': {'source': 'own'}, 'k': 21})", true],
    ["job_args_match(job, app, {'index': {'source': 'own'}, 'k': 31})", false],
    ["job_args_match(job, app, {'absent': {'source': 'own'}})", false],
  ])('answer %s', async (call, holds) => {
    const routing = await fromTpv(`tools: {x: {rules: [{if: "helpers.${call}", cores: 2}]}}`, HERE);
    const facts = job('x', { tool: { id: 'x', version: '2.10+galaxy2' }, params: { index: { source: 'own' }, k: 21 } });
    expect(routing.problems).toEqual([]);
    expect(placed(routing.route(facts)).cores).toBe(holds ? 2 : 1);
  });

  it('hold a job whose version has no sure order', async () => {
    const routing = await fromTpv(`tools: {x: {rules: [{if: "helpers.tool_version_lt(tool, '2b')"}]}}`, HERE);
    expect(said(routing.route(job('x')))).toMatch(/^waits: .*2b is none/);
  });

  it('spread jobs by weight, each always to the same destination', async () => {
    const routing = await fromTpv(`
tools: {x: {rank: helpers.weighted_random_sampling(candidate_destinations)}}
destinations: {off: {runner: local, params: {weight: 0}}, a: {runner: local}, b: {runner: local, params: {weight: 3}}}`);
    const all = () =>
      Array.from({ length: 400 }, (_, n) => placed(routing.route(job('x', { job: `j${n}` }))).environment);
    expect(routing.problems).toEqual([]);
    expect(all()).toEqual(all());
    expect(all()).not.toContain('off');
    expect(Math.abs(all().filter((id) => id === 'b').length - 300)).toBeLessThan(30);
  });
});

describe('a key that nothing reads, at a destination', () => {
  const withKey = (key: string) =>
    fromTpv(`
tools: {big: {scheduling: {require: [far]}}}
destinations: {here: {runner: local}, far: {runner: local, scheduling: {require: [far]}, ${key}}}`);

  it('holds only the jobs that go there, unless it may say which those are', async () => {
    const states = async (key: string) => {
      const routing = await withKey(key);
      return ['big', 'small'].map((tool) => routing.route(job(tool)).is);
    };
    expect(await states('memory: 4')).toEqual(['waits', 'placed']);
    expect(await states('max_acepted_cores: 4')).toEqual(['waits', 'waits']);
  });

  it('may be a remark in an entry of env', async () => {
    expect((await withKey('env: [{name: A, value: b, comment: for Java}]')).problems).toEqual([]);
    expect((await withKey('env: [{name: A, valeu: b}]')).problems).toHaveLength(1);
  });
});
