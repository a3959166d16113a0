/** Tests the settings of HTCondor destinations in job_conf and TPV. */
import { describe, expect, it } from 'vitest';
import type { JobRoutingRules } from '../../../../../node/jobs/routing/routing.js';
import {
  buildRoutingInput,
  formatRoutingResult,
  loadJobConfText,
  loadTpvTexts,
  ROUTING_TEST_USER,
  requireDestination,
} from '../../../../fixtures/node/jobs/routing/support.js';

const load = (settings: string) => loadJobConfText(`execution: {environments: {a: {${settings}}}}`);
const route = (routing: JobRoutingRules, name = 'ada') =>
  routing.route(buildRoutingInput('x', { user: { ...ROUTING_TEST_USER, name } }));
const listMessages = ({ problems }: JobRoutingRules) => problems.map(({ level, message }) => `${level}: ${message}`);

const TPV = `
global: {default_inherits: default}
tools:
  default:
    cores: 3
    mem: cores * 3.8
    params: {request_cpus: "{cores}", request_memory: "{mem}G", submit_request_gpus: "0", description: "{user.username}"}
    rules:
      - if: user is not None
        execute: |
          entity.params['accounting_group_user'] = str(user.id)
          entity.params['+Course'] = '"' + user.username + '"'
destinations:
  pool: {runner: RUNNER, params: {request_gpus: "{gpus or 0}", rank: 'Group == "fast"'}}
`;

describe('an HTCondor destination', () => {
  it("can name an installed tool whose id has a space, but not a user's tool", async () => {
    const routing = await loadTpvTexts('destinations: {pool: {runner: condor, params: {description: "{tool.id}"}}}');
    const routeTool = (id: string, type = 'default') =>
      routing.route(buildRoutingInput(id, { tool: { id, version: '1', type } }));
    expect(requireDestination(routeTool('Show beginning1')).submitArguments).toEqual(['description=Show beginning1']);
    expect([routeTool('a b', 'user_defined').is, routeTool('a $(b)').is]).toEqual(['waits', 'waits']);
  });

  it('is read from job_conf.xml', async () => {
    const params = { request_cpus: 4, Request_Memory: '32 GB', requirements: 'Machine=="a"', '+WallTime': 60 };
    const routing = await loadJobConfText(`<job_conf>
      <plugins><plugin id="c" type="runner" load="galaxy.jobs.runners.condor:CondorJobRunner"/></plugins>
      <destinations><destination id="a" runner="c">
        ${Object.entries(params)
          .map(([id, value]) => `<param id="${id}">${value}</param>`)
          .join('')}
      </destination></destinations></job_conf>`);
    expect(routing.problems).toEqual([]);
    expect(requireDestination(route(routing))).toMatchObject({
      ...{ runner: 'condor', cores: 4, memoryMb: 32_768 },
      submitArguments: ['requirements=Machine=="a"', 'MY.WallTime=60'],
    });
    expect(route(routing).steps.join()).toContain('The job runs in HTCondor with 4 cores');
  });

  it('is read from TPV, including what execute blocks set', async () => {
    const routing = await loadTpvTexts(TPV.replace('RUNNER', 'condor'));
    expect(listMessages(routing)).toEqual(['note: Not supported and ignored: submit_request_gpus.']);
    expect(requireDestination(route(routing))).toMatchObject({
      ...{ runner: 'condor', cores: 3, memoryMb: 11_674, gpus: 0 },
      submitArguments: ['description=ada', 'accounting_group_user=u1', 'MY.Course="ada"', 'rank=Group == "fast"'],
    });
  });

  it.each(['a\nexecutable=/bin/id', '$(HOME)', '$ENV(HOME)', 'a" || "b', 'a\\'])(
    'gets no user text like %j',
    async (name) => {
      const withoutBlock = TPV.replace('user is not None', '"False"');
      for (const text of [TPV, withoutBlock])
        expect(formatRoutingResult(route(await loadTpvTexts(text.replace('RUNNER', 'condor')), name))).toMatch(
          /^waits/,
        );
    },
  );

  it("has settings that neither affect another runner's jobs nor go unnoticed there", async () => {
    const routing = await loadTpvTexts(TPV.replace('RUNNER', 'slurm').replace('user is not None', '"False"'));
    expect(requireDestination(route(routing, 'a b')).submitArguments).toEqual([]);
    for (const key of ['request_cpus', 'request_memory', 'description', 'request_gpus', 'rank'])
      expect(listMessages(routing)).toContain(`note: Not supported and ignored: ${key}.`);
    expect(listMessages(await load('runner: slurm, request_cpus: 2'))).toEqual([
      'note: Not supported and ignored: request_cpus.',
    ]);
  });

  it.each([
    [
      'executable: /bin/id, periodic_release: true, max_retries: 3',
      /^note: .*executable, periodic_release, max_retries/,
    ],
    ['native_specification: -x, mem: 4', /^note: .*ignored: native_specification, mem/],
    ['universe: docker', /^note: The universe docker has no effect/],
    ['request_memroy: 4G', /^note: request_memroy requests a custom resource/],
    ['universe: grid', /^waits: The universe grid/],
    ['htcondor_schedd: other', /^waits: .*CONDOR_CONFIG/],
    ['request_memory: NoneG', /^error: Invalid request_memory/],
    ['request_cpus: 0', /^error: Invalid request_cpus/],
  ])('reports %s', async (settings, expected) => {
    const routing = await load(`runner: htcondor, ${settings}`);
    expect(listMessages(routing)).toEqual([expect.stringMatching(expected)]);
    expect(route(routing).is).toBe(routing.problems[0]?.level === 'note' ? 'placed' : 'waits');
  });

  it('passes an expression for a resource on', async () => {
    const routing = await load('runner: condor, request_memory: "1024 * RequestCpus"');
    expect(requireDestination(route(routing))).toMatchObject({
      memoryMb: null,
      submitArguments: ['request_memory=1024 * RequestCpus'],
    });
  });

  it("leaves HTCondor's GPUs out of the container engine's arguments, and says so", async () => {
    const routing = await load(
      'runner: condor, singularity_run_extra_arguments: --nv --env CUDA_VISIBLE_DEVICES=$_CONDOR_AssignedGPUs',
    );
    expect(requireDestination(route(routing)).engineArguments?.singularity).toBe('--nv');
    expect(listMessages(routing)).toEqual([expect.stringMatching(/^note: \$_CONDOR_AssignedGPUs in/)]);
  });

  it('waits if its runner names another pool', async () => {
    const runner = '{load: "galaxy.jobs.runners.htcondor:HTCondorJobRunner", htcondor_collector: other}';
    const routing = await loadJobConfText(`runners: {r: ${runner}}\nexecution: {environments: {a: {runner: r}}}`);
    expect(route(routing).is).toBe('waits');
  });
});
