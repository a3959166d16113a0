import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { readOptions } from '../../../../../bin/cli/options.js';
import { addConfigValidateCommand } from '../../../../../bin/node-commands/config-validate.js';
import { NODE_CONFIG_SPEC } from '../../../../../bin/node-commands/node-source.js';
import { logJobRoutingProblems } from '../../../../../node/app/job-options.js';
import { loadRouting } from '../../../../../node/jobs/routing/load.js';
import { parseNativeSpecification } from '../../../../../node/jobs/routing/native-specification.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  buildFailedRunInfo,
  buildRoutingInput,
  formatRoutingResult,
  GB,
  HOUR,
  listRoutingProblems,
  loadJobConfText,
  loadTpvTexts,
  ROUTING_TEST_USER,
  requireDestination,
  writeRoutingFiles,
} from '../../../../fixtures/node/jobs/routing/support.js';

describe('the examples in the manual', () => {
  const manual = readFileSync(new URL('../../../../../docs/tools/routing.md', import.meta.url), 'utf8');
  const [conf = '', tpv = ''] = [...manual.matchAll(/```yaml\n([\s\S]*?)```/g)].map((found) => found[1]);
  const load = () => loadJobConfText(conf, { 'config/tpv.yml': tpv });

  it('load without problems, and route a tool to its environment with limits and weights', async () => {
    const routing = await load();
    expect(routing.problems).toEqual([]);
    expect(
      requireDestination(
        routing.route(buildRoutingInput('cat1', { user: { ...ROUTING_TEST_USER, groups: ['staff', 'course'] } })),
      ),
    ).toEqual({
      environment: 'here',
      runner: 'local',
      cores: 2,
      memoryMb: null,
      gpus: 0,
      walltimeMs: HOUR,
      outputBytesMax: 100 * GB,
      env: { LC_ALL: 'C' },
      setUp: '. "/srv/galaxy/env.sh"',
      submitArguments: [],
      claim: {
        priority: 10,
        weight: 2,
        group: { name: 'course', weight: 0.5 },
        limits: [{ key: 'user:u1:registered:', max: 8, say: 'each user may run 8 jobs at a time' }],
      },
    });
    expect(formatRoutingResult(routing.route(buildRoutingInput('upload1')))).toBe('placed in here');
    expect(routing.resubmit(buildRoutingInput('cat1'), buildFailedRunInfo('memory_limit_reached'))).toBeUndefined();
    const { resubmitted } = routing.resubmit(buildRoutingInput('cat1'), buildFailedRunInfo('walltime_reached')) ?? {};
    const long = { environment: 'long', cores: 4, memoryMb: 16_384, walltimeMs: 72 * HOUR };
    expect(requireDestination(routing.route(buildRoutingInput('cat1', { resubmitted })))).toMatchObject(long);
  });

  it('size a job by its input and user, and raise its resources on each attempt', async () => {
    const routing = await load();
    let input = buildRoutingInput('bowtie2');
    const runs = [];
    for (;;) {
      const { cores, memoryMb, walltimeMs, env, submitArguments } = requireDestination(routing.route(input));
      runs.push([cores, memoryMb, walltimeMs, env.SORT_MEMORY, ...submitArguments]);
      const again = routing.resubmit(input, buildFailedRunInfo('memory_limit_reached'));
      if (!again) break;
      input = { ...input, resubmitted: again.resubmitted };
    }
    expect(runs).toEqual([1, 2, 3].map((n) => [8, n * 32_768, n * 12 * HOUR, `${n * 4}G`, '--partition=main']));
    expect(formatRoutingResult(routing.route(buildRoutingInput('bowtie2', { inputBytes: 5 })))).toBe(
      'placed in this_machine',
    );
    expect(formatRoutingResult(routing.route(buildRoutingInput('bowtie2', { inputBytes: 600 * GB })))).toBe(
      'fails: 600 GB are too many for this tool.',
    );
    const student = routing.route(
      buildRoutingInput('bowtie2', { user: { ...ROUTING_TEST_USER, email: 'bo@students.example.org' } }),
    );
    expect(requireDestination(student)).toMatchObject({ cores: 4, memoryMb: 16_384 });
    expect(student.steps.join('\n')).toMatch(
      /this_machine \(.*tpv.yml:\d+\) does not accept the job: cores 4 is above/,
    );
    expect(student.steps).toContain('A limit applies: 200 jobs in cluster may run at a time.');
  });
});

describe('job_conf.yml', () => {
  it('is optional', async () => {
    const routing = await loadRouting({ jobConf: null, tpv: [] }, { cores: 2, memoryMb: 100, walltimeMs: 5 });
    expect(routing.isEmpty).toBe(true);
    const claim = { priority: 0, weight: 1, limits: [] };
    expect(requireDestination(routing.route(buildRoutingInput('x')))).toMatchObject({
      environment: 'local',
      cores: 2,
      memoryMb: 100,
      claim,
    });
    expect(routing.resubmit(buildRoutingInput('x'), buildFailedRunInfo('unknown_error'))).toBeUndefined();
  });

  it('blocks only the jobs that need an unsupported runner, a Python rule or rules from a URL', async () => {
    const routing = await loadJobConfText(`
runners:
  k8s: {load: "galaxy.jobs.runners.kubernetes:KubernetesJobRunner"}
  grid: {load: "galaxy.jobs.runners.drmaa:DRMAAJobRunner"}
execution:
  default: old
  environments:
    - {id: old, runner: grid, params: {nativeSpecification: "--comment='a b' -c 3 --mem-per-cpu=1G"}}
    - {id: sge, runner: grid, nativeSpecification: -pe smp 4}
    - {id: pods, runner: k8s}
    - {id: rule, runner: dynamic, type: python, function: pick}
    - {id: far, runner: dynamic, function: map_tool_to_destination, tpv_config_files: ["https://me:pw@db.invalid/t.yml"]}
tools:
  - {id: a, environment: sge}
  - {id: shed.example/repos/o/r/B, destination: pods}
  - {id: shed.example/repos/o/r/c/1.0, environment: rule}
  - {id: d, environment: far}
  - {id: e, environment: typo}
  - {id: f, handler: special}
`);
    expect(listRoutingProblems(routing).sort()).toEqual([
      'error tool e',
      'note runner k8s',
      ...['far', 'pods', 'rule', 'sge'].map((id) => `waits environment ${id}`),
    ]);
    expect(formatRoutingResult(routing.route(buildRoutingInput('a')))).toMatch(
      /^waits: environment sge \(.*job_conf.yml:9\): .*DRMAA/,
    );
    expect(formatRoutingResult(routing.route(buildRoutingInput('b')))).toMatch(/^waits: .*KubernetesJobRunner/);
    expect(formatRoutingResult(routing.route(buildRoutingInput('c')))).toMatch(/^waits: .*pick is a Python function/);
    expect(formatRoutingResult(routing.route(buildRoutingInput('d')))).toMatch(
      /^waits: .*cannot be loaded from a URL. Download https:..db.invalid.t.yml,/,
    );
    expect(formatRoutingResult(routing.route(buildRoutingInput('e')))).toMatch(
      /^waits: .*no environment with the id or tag typo/,
    );
    for (const input of [buildRoutingInput('f'), buildRoutingInput('c', { tool: { id: 'c', version: '2.0' } })]) {
      const expected = { runner: 'slurm', cores: 3, memoryMb: 3072, submitArguments: ['--comment=a b'] };
      expect(requireDestination(routing.route(input))).toMatchObject(expected);
    }
  });

  it("spreads jobs over a tag's environments deterministically", async () => {
    const routing = await loadJobConfText(
      'execution: {default: t, environments: {a: &a {runner: local, tags: [t]}, b: {<<: *a}}}',
    );
    const all = () =>
      Array.from(
        { length: 200 },
        (_, n) => requireDestination(routing.route(buildRoutingInput('x', { job: `j${n}` }))).environment,
      );
    expect(all()).toEqual(all());
    expect(Math.abs(all().filter((id) => id === 'a').length - 100)).toBeLessThan(30);
  });

  it('preserves the order of env entries, and uses the set-up script for those that need a shell', async () => {
    const routing = await loadJobConfText(`
execution:
  environments:
    a:
      runner: local
      env: [{name: A, value: 1}, {name: PATH, value: "/x:$PATH"}, {execute: ulimit -c 0}, {name: B, value: "it's"}]`);
    expect(requireDestination(routing.route(buildRoutingInput('x')))).toMatchObject({
      env: { A: '1', B: "it's" },
      setUp: `export PATH="/x:$PATH"\nulimit -c 0\nexport B='it'\\''s'`,
    });
  });

  it('lets only registered users run jobs if the limit for anonymous users is negative', async () => {
    const routing = await loadJobConfText('limits: [{type: anonymous_user_concurrent_jobs, value: -1}]');
    const limits = (email: string) =>
      requireDestination(routing.route(buildRoutingInput('x', { user: { ...ROUTING_TEST_USER, email } }))).claim.limits;
    expect([limits(''), limits('ada@example.org')]).toMatchObject([[{ max: 0 }], []]);
  });

  it('keys each limit by the scope in which jobs are counted', async () => {
    const routing = await loadJobConfText(`
limits:
  - {type: registered_user_concurrent_jobs, value: 0}
  - {type: anonymous_user_concurrent_jobs, value: 1}
  - {type: destination_user_concurrent_jobs, id: local, value: 2}
  - {type: environment_total_concurrent_jobs, id: local, value: 3}
  - {type: tool_user_concurrent_jobs, id: x, value: 4}
  - {type: tool_total_concurrent_jobs, id: x, value: 5}
  - {type: group_concurrent_jobs, id: g, value: 6}
  - {type: walltime, value: 24:00:00}
fairness: {users: {ada: {priority: -1}}}`);
    const limits = (...of: Parameters<typeof buildRoutingInput>) =>
      requireDestination(routing.route(buildRoutingInput(...of))).claim.limits.map(({ key, max }) => `${key} ${max}`);
    expect(limits('x', { user: { ...ROUTING_TEST_USER, groups: ['g'] } })).toEqual([
      'user:u1:environment:local 2',
      'environment:local 3',
      'user:u1:tool:x 4',
      'tool:x 5',
      'group:g 6',
    ]);
    expect(limits('y', { user: { ...ROUTING_TEST_USER, id: 'v', email: '' } })).toEqual([
      'user:v:anonymous: 1',
      'user:v:environment:local 2',
      'environment:local 3',
    ]);
    expect(requireDestination(routing.route(buildRoutingInput('y')))).toMatchObject({
      walltimeMs: 24 * HOUR,
      claim: { priority: -1 },
    });
  });

  it.each([
    'limits: [{type: registered_user_jobs, value: 1}]',
    'limits: [{type: tool_total_concurrent_jobs, value: 1}]',
    'limits: [{type: walltime, value: long}]',
    'fairness: {users: {ada: {weight: 0}}}',
    'tools: [{environment: local}]',
    'execution: {environments: {a: {runner: local}, b: {runner: local}}}',
    'execution: {environments: {a: {runner: local, local_slots: many}}}',
    'execution: {environments: {a: {runner: local, env: [{name: "A B"}]}}}',
    'execution: {environments: {a: {runner: slurm, native_specification: --nodes=2}}}',
    'execution: {environments: {a: 7}}',
  ])('reports an error and blocks jobs for: %s', async (text) => {
    const routing = await loadJobConfText(text);
    expect(routing.problems).toMatchObject([{ level: 'error', line: 1 }]);
    expect(routing.route(buildRoutingInput('x')).is).toBe('waits');
  });

  it.each([
    ['<toolbox/>', /its root element is <toolbox>/],
    ['<job_conf>', /not well-formed/],
    ['a: [', /line 1/],
    ['- a', /not a YAML mapping/],
    ['execution: 3', /execution is not a mapping/],
    [
      'execution: {environments: {t: {runner: dynamic, function: map_tool_to_destination, tpv_config_files: no.yml}}}',
      /no such file/,
    ],
  ])('fails to load for: %s', (text, why) => expect(loadJobConfText(text)).rejects.toThrow(why));

  it("can be embedded in galaxy.yml, with paths relative to Galaxy's root", async () => {
    const dispatcher = '{runner: dynamic, function: map_tool_to_destination, tpv_config_files: [config/t.yml]}';
    const routing = await loadJobConfText(`galaxy: {job_config: {execution: {environments: {t: ${dispatcher}}}}}`, {
      'config/t.yml': 'destinations: {d: {runner: local}}',
    });
    expect(formatRoutingResult(routing.route(buildRoutingInput('x')))).toBe('placed in d');
  });
});

describe('resubmitting', () => {
  const withEntry = (entry: string) =>
    loadJobConfText(`execution: {environments: {a: {runner: local, resubmit: [${entry}]}}}`);

  it('stops after ten resubmissions, whatever the condition', async () => {
    const routing = await withEntry('{delay: attempt * 1.5}');
    const following = (count: number) =>
      routing.resubmit(buildRoutingInput('x', { resubmitted: { count } }), buildFailedRunInfo('unknown_error'));
    expect(following(9)).toMatchObject({ resubmitted: { count: 10 }, delayMs: 15_000 });
    expect(following(10)).toBeUndefined();
  });

  it('blocks a failed job whose condition cannot be evaluated, until the file is fixed', async () => {
    const routing = await withEntry('{condition: job.is_cheap}');
    expect(listRoutingProblems(routing)).toEqual(['waits environment a']);
    expect(routing.route(buildRoutingInput('x')).is).toBe('placed');
    const input = buildRoutingInput('x', {
      resubmitted: routing.resubmit(buildRoutingInput('x'), buildFailedRunInfo('unknown_error'))?.resubmitted,
    });
    expect(routing.route(input).is).toBe('waits');
    expect((await withEntry('{condition: seconds_running < 60 and attempt == 1}')).route(input).is).toBe('placed');
    expect((await withEntry('{condition: walltime_reached}')).route(input).is).toBe('fails');
  });
});

describe('a native specification', () => {
  it.each([
    ['-t 90', { walltimeMs: 1.5 * HOUR, rest: [] }],
    ['--time=1:30', { walltimeMs: 1.5 * HOUR }],
    ['--gres=gres:gpu:2', { gpus: 2, rest: ['--gres=gpu:2'] }],
    ['--gres tmp:9,gres/gpu:a100:1', { gpus: 1, rest: ['--gres=tmp:9,gpu:a100:1'] }],
    ['--time 1-2:30', { walltimeMs: 26.5 * HOUR }],
    ['--time=0 --mem=0', { walltimeMs: null, memoryMb: null, rest: ['--mem=0', '--time=0'] }],
    ['-N1 -n2 --cpus-per-task=3 -p a', { cores: 6, rest: ['-N1', '-p', 'a'] }],
    ['--gres=tmp:9,gpu:a100:2 --mem=2048K', { gpus: 2, memoryMb: 2, rest: ['--gres=tmp:9,gpu:a100:2'] }],
  ])('is parsed into job resources: %s', (text, expected) =>
    expect(parseNativeSpecification(text)).toMatchObject(expected),
  );

  it.each([
    ['-p a --time=24:00', 1],
    ['-t 1:30 -p a', 1],
    ['--time=24:00:00', 0],
    ['--time=1-2:30', 0],
    ['--time=90 --begin=16:00', 0],
  ])('gets a note and a warning if sbatch would read another time: %s', async (text, count) => {
    const routing = await loadJobConfText(
      `execution: {environments: {a: {runner: slurm, native_specification: "${text}"}}}`,
    );
    const warn = vi.fn();
    logJobRoutingProblems({ ...silentLogger, warn }, { routing, interactiveWalltimeMs: 0 });
    expect(listRoutingProblems(routing)).toEqual(Array(count).fill('note environment a'));
    expect(warn.mock.calls.map(([{ problem }]) => problem)).toEqual(
      Array(count).fill(expect.stringContaining('Write H:MM:SS')),
    );
  });

  it.each([
    ['{cores}:00', 1],
    ['{cores}:00:00', 0],
  ])('in a TPV rule gets that note too: --time=%s', async (time, count) => {
    const routing = await loadTpvTexts(
      `destinations: {d: {runner: slurm, params: {native_specification: "--time=${time}"}}}`,
    );
    expect(routing.problems.filter(({ message }) => message.includes('Write H:MM:SS'))).toHaveLength(count);
  });

  it.each(['--mem=None', '--time', '-J "a'])('is rejected: %s', (text) => {
    expect(parseNativeSpecification(text)).toBeTypeOf('string');
  });
});

describe('config validate', () => {
  async function validate(text: string, ...more: string[]) {
    const folder = writeRoutingFiles({ 't.yml': text });
    onTestFinished(() => void vi.restoreAllMocks());
    let out = '';
    vi.spyOn(process.stdout, 'write').mockImplementation((chunk: unknown, done?: unknown) => {
      out += String(chunk);
      if (typeof done === 'function') done();
      return true;
    });
    const code = new Promise((resolve) =>
      vi.spyOn(process, 'exit').mockImplementation((given) => resolve(given) as never),
    );
    const config = new Command();
    addConfigValidateCommand(config, (flags) => readOptions(NODE_CONFIG_SPEC, flags));
    const set = `jobs.tpv=[${join(folder, 't.yml')}]`;
    void config.parseAsync(['validate', '--data', folder, '--set', set, ...more], { from: 'user' });
    return { code: await code, out };
  }

  it('passes with notes', async () => {
    const { code, out } = await validate('destinations: {d: {runner: local, params: {docker_enabled: true}}}');
    expect(out).toMatch(
      /^note: destination d \(.*t.yml:1\): Not supported and ignored: docker_enabled.\n.* are valid.\n$/,
    );
    expect(code).toBe(0);
  });

  it('fails for a rule that makes jobs wait', async () => {
    const { code, out } = await validate('destinations: {d: {runner: local, cores: app.cores}}', '--json');
    expect(JSON.parse(out)).toMatchObject({ valid: false, problems: [{ level: 'waits', entity: 'destination d' }] });
    expect(code).toBe(1);
  });
});
