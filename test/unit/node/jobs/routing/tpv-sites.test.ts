/**
 * Tests common site uses of TPV: local files that override a published one, repository-wide keys, helpers and typos.
 */
import { describe, expect, it } from 'vitest';
import { formatJobRoutingConfigProblem } from '../../../../../node/jobs/routing/problems.js';
import {
  buildRoutingInput,
  formatRoutingResult,
  GB,
  listRoutingProblems,
  loadJobConfText,
  loadTpvTexts,
  requireDestination,
} from '../../../../fixtures/node/jobs/routing/support.js';

const LOCAL_DESTINATION = 'destinations: {here: {runner: local}}';

describe('a resource formula that refers to itself', () => {
  it('is reported with its file, line and entity', async () => {
    const routing = await loadTpvTexts(
      'tools:\n x:\n  mem: 4\n  rules:\n  - if: input_size > 2\n    mem: mem * 2',
      LOCAL_DESTINATION,
    );
    expect(routing.problems.map(formatJobRoutingConfigProblem)).toEqual([
      expect.stringMatching(/^rule 1 of tool x \(.*tpv0.yml:6\): `mem` depends on itself/),
    ]);
    expect(requireDestination(routing.route(buildRoutingInput('x'))).memoryMb).toBe(4096);
  });

  it("can read a context variable, or the job's incoming value in a destination", async () => {
    const routing = await loadTpvTexts(`
tools: {x: {context: {mem: 3}, mem: mem * 2, cores: 8}}
destinations: {d: {runner: local, max_cores: 2, rules: [{if: cores > 4, mem: mem * 2}]}}`);
    expect(routing.problems).toEqual([]);
    expect(requireDestination(routing.route(buildRoutingInput('x')))).toMatchObject({ cores: 2, memoryMb: 12 * 1024 });
  });
});

describe('a key for a whole repository', () => {
  it("matches the Tool Shed ids listed in the files, and reports when it guesses from the tool's name", async () => {
    const routing = await loadTpvTexts(
      `
tools:
  shed.org/repos/o/kit/.*: {cores: 3}
  .*/p/.*: {cores: 5}
  shed\\.org/repos/o/kit/Sorter/.*: {}
  shed.org/repos/p/other/kit_like/.*: {}
  shed.org/repos/q/other/kit_apart/.*: {}`,
      LOCAL_DESTINATION,
    );
    const ids = ['Sorter', 'kit_like', 'kit_apart', 'kit_new', 'cat1'];
    expect(ids.map((id) => requireDestination(routing.route(buildRoutingInput(id))).cores)).toEqual([3, 5, 1, 3, 1]);
    expect(
      ids.filter((id) => routing.route(buildRoutingInput(id)).steps.join().includes("guessed from the tool's name")),
    ).toEqual(['kit_new']);
    expect(listRoutingProblems(routing)).toEqual(['note tool shed.org/repos/o/kit/.*']);
  });
});

describe('a later definition', () => {
  it("in a destination overrides a user's limit, with a note that suggests a working fix", async () => {
    const files = (limit: string) =>
      loadTpvTexts(
        'tools: {x: {cores: 16}}\nusers: {ada@: {max_cores: 4}}',
        `destinations: {d: {runner: local, ${limit}}}`,
      );
    const overridden = await files('max_cores: 12');
    expect(requireDestination(overridden.route(buildRoutingInput('x'))).cores).toBe(12);
    expect(overridden.route(buildRoutingInput('x')).steps.join()).toContain(
      'sets max_cores to 12, overriding 4 from user ada@',
    );
    expect(listRoutingProblems(overridden)).toEqual(['note destination d']);
    const fixed = await files(
      /write `(\w+): (.*)`/
        .exec(overridden.problems[0]?.message ?? '')
        ?.slice(1)
        .join(': "')
        .concat('"') ?? '',
    );
    expect(requireDestination(fixed.route(buildRoutingInput('x'))).cores).toBe(4);
    expect(
      requireDestination(
        fixed.route(buildRoutingInput('x', { user: { ...buildRoutingInput('x').user, email: 'bo@x.org' } })),
      ).cores,
    ).toBe(12);
  });

  it('overrides a more specific key, and reports the override', async () => {
    const routing = await loadTpvTexts(
      'tools: {sort_bam: {cores: 8, mem: 2}}',
      'tools: {.*: {cores: 2}}',
      LOCAL_DESTINATION,
    );
    const route = routing.route(buildRoutingInput('sort_bam'));
    expect(requireDestination(route)).toMatchObject({ cores: 2, memoryMb: 2048 });
    expect(route.steps.join()).toMatch(/tpv1.yml:1\), which replaces cores\./);
  });

  it('applies its parent over the earlier definition, which keeps its own parent', async () => {
    const routing = await loadTpvTexts(
      'tools: {java: {abstract: true, env: {A: a}}, x: {inherits: java, cores: 2, mem: 1}}',
      'tools: {big: {abstract: true, cores: 8, mem: 8}, x: {inherits: big, mem: 4}}',
      LOCAL_DESTINATION,
    );
    expect(requireDestination(routing.route(buildRoutingInput('x')))).toMatchObject({
      cores: 8,
      memoryMb: 4096,
      env: { A: 'a' },
    });
  });
});

describe('an unknown key', () => {
  it.each([
    ['tool: {x: {cores: 2}}', 'error the file', 'Change it to `tools`'],
    ['global: {default_inherit: d}', 'error global', 'Change it to `default_inherits`'],
    ['pools: {gpu: {}}', 'waits the file', '`pools`'],
    ['destinations: {here: {max_acepted_mem: 2}}', 'error destination here', 'Change it to `max_accepted_mem`'],
  ])('blocks every job if it could apply to all of them: %s', async (text, level, hint) => {
    const routing = await loadTpvTexts(text, LOCAL_DESTINATION);
    expect(listRoutingProblems(routing)).toEqual([level]);
    expect(formatRoutingResult(routing.route(buildRoutingInput('y')))).toMatch(new RegExp(`^waits: .*${hint}`));
  });

  it('blocks no job if it is an annotation, is under a false condition, or is unset by a later file', async () => {
    const routing = await loadTpvTexts(
      `
x-shared: {cores: 2}
tools:
  default: {cores: 2}
  base: {abstrcat: true, description: A parent.}
  x: {inherits: base, memory: 8, rules: [{if: input_size > 5, cpus: 2}]}`,
      'tools: {x: {memory: null}}',
      LOCAL_DESTINATION,
    );
    expect(listRoutingProblems(routing)).toEqual(['note tool base', 'note tool default', 'error rule 1 of tool x']);
    expect([GB, 6 * GB].map((inputBytes) => routing.route(buildRoutingInput('x', { inputBytes })).is)).toEqual([
      'placed',
      'waits',
    ]);
  });

  it.each([
    'tools: [{id: x, enviroment: big}]',
    'limit: []',
    'execution: {defualt: a, environments: {a: {runner: local}}}',
    'execution: {environments: {a: {runner: local, local_slot: 4}}}',
    'execution: {environments: {a: {runner: local, resubmits: []}}}',
  ])('blocks jobs if it looks like a typo in job_conf: %s', async (text) => {
    const routing = await loadJobConfText(text);
    expect(listRoutingProblems(routing).join()).toContain('error');
    expect(formatRoutingResult(routing.route(buildRoutingInput('x')))).toMatch(
      /^waits: .*Change it to `\w+`, or remove it\.$/,
    );
  });
});

describe('TPV helpers', () => {
  it.each([
    ["tool_version_eq(tool, '2.10.0+galaxy2')", true],
    ["tool_version_gt(tool, '2.9')", true],
    ["tool_version_lte(tool, '2.10')", false],
    ["tool_version_lt(tool, '2.10+galaxy3')", true],
    ["tool_version_gte(tool, '2.10+galaxy10')", true],
    ["job_args_match(job, app, {'index': {'source': 'own'}, 'k': 21})", true],
    ["job_args_match(job, app, {'index': {'source': 'own'}, 'k': 31})", false],
    ["job_args_match(job, app, {'absent': {'source': 'own'}})", false],
  ])('evaluate %s', async (call, expected) => {
    const routing = await loadTpvTexts(`tools: {x: {rules: [{if: "helpers.${call}", cores: 2}]}}`, LOCAL_DESTINATION);
    const input = buildRoutingInput('x', {
      tool: { id: 'x', version: '2.10+galaxy2' },
      params: { index: { source: 'own' }, k: 21 },
    });
    expect(routing.problems).toEqual([]);
    expect(requireDestination(routing.route(input)).cores).toBe(expected ? 2 : 1);
  });

  it('block a job if a version cannot be compared', async () => {
    const routing = await loadTpvTexts(
      `tools: {x: {rules: [{if: "helpers.tool_version_lt(tool, '2b')"}]}}`,
      LOCAL_DESTINATION,
    );
    expect(formatRoutingResult(routing.route(buildRoutingInput('x')))).toMatch(
      /^waits: .*cannot compare the version 2b/,
    );
  });

  it('spread jobs by weight deterministically', async () => {
    const routing = await loadTpvTexts(`
tools: {x: {rank: helpers.weighted_random_sampling(candidate_destinations)}}
destinations: {off: {runner: local, params: {weight: 0}}, a: {runner: local}, b: {runner: local, params: {weight: 3}}}`);
    const all = () =>
      Array.from(
        { length: 400 },
        (_, n) => requireDestination(routing.route(buildRoutingInput('x', { job: `j${n}` }))).environment,
      );
    expect(routing.problems).toEqual([]);
    expect(all()).toEqual(all());
    expect(all()).not.toContain('off');
    expect(Math.abs(all().filter((id) => id === 'b').length - 300)).toBeLessThan(30);
  });
});

describe('an unknown key in a destination', () => {
  const withKey = (key: string) =>
    loadTpvTexts(`
tools: {big: {scheduling: {require: [far]}}}
destinations: {here: {runner: local}, far: {runner: local, scheduling: {require: [far]}, ${key}}}`);

  it('blocks only jobs routed there, unless it could affect which jobs the destination accepts', async () => {
    const states = async (key: string) => {
      const routing = await withKey(key);
      return ['big', 'small'].map((tool) => routing.route(buildRoutingInput(tool)).is);
    };
    expect(await states('memory: 4')).toEqual(['waits', 'placed']);
    expect(await states('max_acepted_cores: 4')).toEqual(['waits', 'waits']);
  });

  it('is allowed as a comment in an env entry', async () => {
    expect((await withKey('env: [{name: A, value: b, comment: for Java}]')).problems).toEqual([]);
    expect((await withKey('env: [{name: A, valeu: b}]')).problems).toHaveLength(1);
  });
});
