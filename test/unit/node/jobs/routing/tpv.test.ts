import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { TpvIdPattern, TpvToolIdPattern } from '../../../../../node/jobs/routing/id-pattern.js';
import {
  buildFailedRunInfo,
  buildRoutingInput,
  formatRoutingResult,
  GB,
  listRoutingProblems,
  loadTpvTexts,
  ROUTING_TEST_USER,
  requireDestination,
} from '../../../../fixtures/node/jobs/routing/support.js';

const LOCAL_DESTINATION = 'destinations: {here: {runner: local}}';

describe('TPV entities', () => {
  it('override the default, their parents, earlier matches and earlier files', async () => {
    const routing = await loadTpvTexts(
      `
global: {default_inherits: default, context: {per_core: 2}}
tools:
  default: {cores: 1, mem: cores * per_core, env: {A: a}}
  java: {abstract: true, env: {HEAP: "-Xmx{int(mem)}G {mem} {{x}} '{ratio}'"}, context: {ratio: 1.0}}
  sort.*: {cores: 3, rules: [{id: big, if: input_size >= 1, cores: 6}]}
  sort_bam: {inherits: java}`,
      `
global: {context: {per_core: 2.5}}
tools:
  sort.*: {rules: [{id: big, cores: 8}]}
destinations:
  default: {abstract: true, env: [{file: /etc/site.sh}]}
  here: {runner: local}`,
    );
    expect(routing.problems).toEqual([]);
    expect(requireDestination(routing.route(buildRoutingInput('sort_bam')))).toMatchObject({
      cores: 8,
      memoryMb: 20_480,
      env: { A: 'a', HEAP: "-Xmx20G 20.0 {x} '1.0'" },
      setUp: '. "/etc/site.sh"',
    });
    expect(requireDestination(routing.route(buildRoutingInput('sort_bam', { inputBytes: 0 }))).cores).toBe(3);
    expect(requireDestination(routing.route(buildRoutingInput('java'))).env).toEqual({ A: 'a' });
  });

  it('apply in the order tool, role, user, destination', async () => {
    const routing = await loadTpvTexts(`
tools: {x: {cores: 16, mem: cores * 2, env: {WHO: tool}}}
roles: {training.*: {max_cores: 8, env: {WHO: role}}}
users: {bo@.*: {env: {WHO: "{user.username}"}, min_gpus: 1}}
destinations:
  here: {runner: slurm, cores: "min(cores, 12)", rules: [{if: cores < 10, env: {SMALL: "yes"}}]}`);
    const of = (user: object) =>
      requireDestination(routing.route(buildRoutingInput('x', { user: { ...ROUTING_TEST_USER, ...user } })));
    expect(of({})).toMatchObject({ cores: 12, memoryMb: 24_576, env: { WHO: 'tool' } });
    expect(of({ roles: ['a', 'training-1'] })).toMatchObject({ cores: 8, env: { WHO: 'role', SMALL: 'yes' } });
    expect(of({ roles: ['training-1'], email: 'bo@x.org', name: 'bo' })).toMatchObject({
      env: { WHO: 'bo' },
      submitArguments: ['--gres=gpu:1'],
    });
    const odd = routing.route(
      buildRoutingInput('x', { user: { ...ROUTING_TEST_USER, email: 'bo@x.org', name: 'b $o' } }),
    );
    expect(formatRoutingResult(odd)).toMatch(/^waits: .*unsafe in a shell/);
  });

  it.each([
    ['shed.org/repos/o/r/bwa_mem/.*', 'bwa_mem', true],
    ['shed.org/repos/o/bwa/bwa/.*', 'bwa_mem', false],
    ['shed.org/repos/o/r/bwa/2.*', 'bwa', false],
    ['shed.org/repos/o/picard/.*', 'picard_SortSam', true],
    ['shed.org/repos/o/picard/.*', 'cat1', false],
    ['shed.org/repos/o/hic_.*', 'hic_plot', true],
    ['shed.org/repos/o/.*', 'cat1', false],
    ['shed.org/repos/o/picard/\\w+/.*', 'cat1', false],
    ['shed.org/repos/o/picard/.*/1.0', 'cat1', false],
    ['shed.org/repos/o/picard/[^/]+/1.0', 'picard_SortSam', true],
    ['shed.org/repos/o/picard/.*/2.0', 'picard_SortSam', false],
    ['.*/bwa/.*', 'bwa', true],
    ['.*/iuc/hisat2/.*', 'hisat2', true],
    ['.*iuc/fasta_stats/fasta-stats.*', 'fasta-stats', true],
    ['.*/iuc/hisat2/.*', 'cat1', false],
    ['cats?1', 'cat1', true],
    ['dog|cat', 'cat1', true],
    ['at1', 'cat1', false],
    ['shed.org/repos/o/r/bwa/.*', 'shed.org/repos/o/r/bwa/1.0', true],
    ['shed.org/repos/o/r/bwa/.*', 'shed.org/repos/other/r/bwa/1.0', false],
  ])('match by id: %s and %s', (key, id, expected) => {
    expect(new TpvToolIdPattern(key).matches({ id, version: '1.0' })).toBe(expected);
  });

  it('are matched once for each tool, however many jobs it has', async () => {
    const tools = Array.from({ length: 30 }, (_, n) => `  shed.org/repos/o/r/t${n}/.*: {cores: ${n + 1}}`);
    const routing = await loadTpvTexts(`tools:\n${tools.join('\n')}`, LOCAL_DESTINATION);
    expect(requireDestination(routing.route(buildRoutingInput('t7'))).cores).toBe(8);
    const matches = vi.spyOn(TpvIdPattern.prototype, 'matches');
    onTestFinished(() => matches.mockRestore());
    expect(requireDestination(routing.route(buildRoutingInput('t7', { job: 'j2' }))).cores).toBe(8);
    expect(matches).not.toHaveBeenCalled();
  });
});

describe('the destination', () => {
  const kinds = ['require', 'prefer', 'accept', 'reject', undefined];
  const tagged = (kind?: string) => `scheduling: {${kind ? `${kind}: [t]` : ''}}`;

  it('is matched according to the tag compatibility table', async () => {
    const tools = `tools: {${kinds.map((kind) => `${kind}: {${tagged(kind)}}`).join(', ')}}`;
    const table = [];
    for (const destinationKind of kinds) {
      const routing = await loadTpvTexts(tools, `destinations: {d: {runner: local, ${tagged(destinationKind)}}}`);
      table.push(
        kinds.map((kind) => (routing.route(buildRoutingInput(`${kind}`)).is === 'placed' ? 'y' : '-')).join(''),
      );
    }
    expect(table).toEqual(['yyy--', 'yyy-y', 'yyy-y', '----y', '-yyyy']);
  });

  it('is the best that fits, by tags or rank, unless a resubmission names one', async () => {
    const routing = await loadTpvTexts(`
tools:
  likes: {scheduling: {prefer: [fast]}}
  ranks: {rank: "sorted(candidate_destinations, key=lambda d: -d.max_accepted_cores)"}
  large: {cores: 32, mem: 200, resubmit: {r: {destination: plain}}}
  vast: {cores: 100}
  picky: {scheduling: {require: [fast]}}
users: {bo@: {scheduling: {reject: [fast]}}}
destinations:
  fast: {runner: local, max_accepted_cores: 4, scheduling: {prefer: [fast]}}
  plain: {runner: local, max_accepted_cores: 2}
  wide: {runner: local, max_accepted_cores: 64, min_accepted_mem: 100}`);
    expect(routing.problems).toEqual([]);
    const where = ['other', 'likes', 'ranks', 'large'].map(
      (id) => requireDestination(routing.route(buildRoutingInput(id))).environment,
    );
    expect(where).toEqual(['plain', 'fast', 'wide', 'wide']);
    expect(formatRoutingResult(routing.route(buildRoutingInput('vast')))).toBe(
      'fails: No destination accepts this job (cores 100).',
    );
    expect(
      formatRoutingResult(
        routing.route(buildRoutingInput('picky', { user: { ...ROUTING_TEST_USER, email: 'bo@x.org' } })),
      ),
    ).toMatch(/^fails: .*tag fast/);
    const { resubmitted } = routing.resubmit(buildRoutingInput('large'), buildFailedRunInfo('unknown_error')) ?? {};
    expect(formatRoutingResult(routing.route(buildRoutingInput('large', { resubmitted })))).toBe('placed in plain');
  });
});

describe('code in TPV files', () => {
  const PUBLISHED = `
tools:
  block:
    mem: |
      import psutil
      psutil.cpu_count() * 2
  helped:
    rules:
      - id: by_args
        if: |
          input_size > 5 and helpers.concurrent_job_count_for_tool(app, tool) > 1
        cores: 4
  executes:
    rules: [{if: input_size > 5, execute: app.model.flush(1)}, {if: "False", execute: app.model.flush(2)}]
  ranked:
    rank: helpers.least_busy(candidate_destinations)
  commented:
    cores: |
      # It's one expression.
      (2 if tool_params['mode'] == '#;'  # So is this.
       else 3)
`;

  it('that is unsupported is reported with file, line and entity, and blocks only the jobs that reach it', async () => {
    const routing = await loadTpvTexts(PUBLISHED, LOCAL_DESTINATION);
    expect(routing.problems.map(({ level, entity, line }) => `${level} ${entity} ${line}`)).toEqual([
      'waits tool block 4',
      'waits rule by_args of tool helped 10',
      'waits rule 1 of tool executes 14',
    ]);
    expect(formatRoutingResult(routing.route(buildRoutingInput('block')))).toMatch(
      /^waits: tool block \(.*tpv0.yml:4\): `mem` cannot be evaluated: it uses psutil/,
    );
    for (const id of ['helped', 'executes']) {
      expect(routing.route(buildRoutingInput(id, { inputBytes: 6 * GB })).is).toBe('waits');
      expect(routing.route(buildRoutingInput(id)).is).toBe('placed');
    }
    expect(routing.route(buildRoutingInput('ranked')).is).toBe('placed');
    expect(requireDestination(routing.route(buildRoutingInput('commented', { params: { mode: '#;' } }))).cores).toBe(2);
  });

  it('that is unsupported blocks a job that needs ranking, and blocks nothing once overridden', async () => {
    const routing = await loadTpvTexts(
      PUBLISHED,
      `
tools: {block: {mem: 2}, helped: {rules: [{id: by_args, if: false}]}}
destinations: {a: {runner: local}, b: {runner: local}}`,
    );
    expect(listRoutingProblems(routing).sort()).toEqual(['waits rule 1 of tool executes', 'waits tool ranked']);
    expect(formatRoutingResult(routing.route(buildRoutingInput('ranked')))).toMatch(/^waits: .*`rank` .*helpers/);
    for (const id of ['block', 'helped'])
      expect(routing.route(buildRoutingInput(id, { inputBytes: 6 * GB })).is).toBe('placed');
  });

  it.each([
    'cores: "4\\n  -1"',
    'cores: n = 2',
    'cores: import os; len(os.environ)',
    'cores: 2 +',
    'cores: [1]',
    `cores: "2 if os.path.exists('a') else 1"`,
    'cores: 2 if user.preferences else 1',
    'env: {A: "{job.handler}"}',
    'inherits: nobody',
    'inherits: x',
    'scheduling: {requires: [a]}',
    'rules: [{cores: 2}]',
    'mem: 4, rules: [{if: input_size > 0, mem: mem * 2}]',
    'cores: 2, max_cores: entity.cores',
    'memory: 8',
    'runner: slurm',
    'max_accepted_cores: 2',
    'rules: [{if: "True", inherits: y}]',
    'params: {native_specifcation: -p big}',
    'resubmit: {r: {conditon: walltime_reached}}',
    'env: [{name: A, valeu: b}]',
  ])('with a mistake is reported at load time and blocks only its tool: %s', async (text) => {
    const routing = await loadTpvTexts(`tools: {x: {${text}}}`, LOCAL_DESTINATION);
    expect(listRoutingProblems(routing)).toEqual([expect.stringMatching(/^(waits|error) .*tool x$/)]);
    expect([routing.route(buildRoutingInput('x')).is, routing.route(buildRoutingInput('y')).is]).toEqual([
      'waits',
      'placed',
    ]);
  });

  it.each([
    'cores: 1 / 0',
    'cores: -1',
    'cores: "4\\n-1"',
    'cores: "while True: pass\\n1"',
    'cores: "import os\\ntry: os.path.getmtime(1)\\nexcept Exception: pass\\n1"',
    `cores: "'many'"`,
    'cores: mem, mem: cores',
    'cores: sum(n for n in range(10 ** 9))',
    `cores: "getattr(user, 'quota', 1)"`,
    'env: {A: "{tool_params}"}',
    'context: {loop: &a [*a]}, cores: len(loop)',
  ])('that fails during evaluation blocks that job: %s', async (text) => {
    const routing = await loadTpvTexts(`tools: {x: {${text}}}`, LOCAL_DESTINATION);
    expect(formatRoutingResult(routing.route(buildRoutingInput('x')))).toMatch(/^waits: tool x /);
  });

  it('has no side effects on the next job', async () => {
    const routing = await loadTpvTexts('tools: {x: {context: {seen: [1, 2]}, cores: seen.pop()}}', LOCAL_DESTINATION);
    expect([1, 2].map(() => requireDestination(routing.route(buildRoutingInput('x'))).cores)).toEqual([2, 2]);
  });
});
