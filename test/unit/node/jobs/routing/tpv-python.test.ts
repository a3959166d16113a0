/** Tests blocks of Python in TPV files, the Galaxy objects that they read, and files that are named by URL. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadRouting } from '../../../../../node/jobs/routing/load.js';
import type { JobRoutingInput } from '../../../../../node/jobs/routing/types.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import {
  buildRoutingInput,
  formatRoutingResult,
  GB,
  HOUR,
  listRoutingProblems,
  loadTpvTexts,
  ROUTING_TEST_USER,
  requireDestination,
  TEST_RESOURCE_DEFAULTS,
  writeRoutingFiles,
} from '../../../../fixtures/node/jobs/routing/support.js';

const JOB = buildRoutingInput('x', {
  params: { title: '$(id)', index: { k: 21, genome: { src: 'hda', id: 'd1' } } },
  datasets: () => [
    { id: 'd1', parameter: 'index|genome', extension: 'fasta', bytes: 3 * GB },
    { id: 'd2', parameter: 'reads', extension: 'fastqsanger.gz', bytes: 5 * GB },
  ],
  historyTags: ['course:12'],
});

async function route(
  tool: object,
  overrides: Partial<JobRoutingInput> = {},
  destinations: object = { d: { runner: 'local' } },
) {
  const routing = await loadTpvTexts(JSON.stringify({ tools: { x: tool }, destinations }));
  expect(routing.problems.filter(({ level }) => level !== 'note')).toEqual([]);
  return routing.route({ ...JOB, ...overrides });
}

describe('a block of Python', () => {
  it.each([
    ['from math import floor\nn = 0\nfor step in (1.5, 2):\n  n += step\nfloor(n)', 3],
    [
      'def twice(f): return lambda: 2 * f()\ndef more(f): return lambda: 1 + f()\n@twice\n@more\ndef n(): return 3\nn()',
      8,
    ],
    ["job.get_param_values(app)['index']['genome'].get_size() / 2**30", 3],
    [
      "stored = dict((one.name, one.value) for one in job.parameters)\ntool.params_from_strings(stored, app)['index']['k']",
      21,
    ],
    ['sum(helpers.get_dataset_size(one.dataset.dataset) for one in job.input_datasets) / 2**30', 8],
    ["helpers.get_input_size(job, param_name='reads')", 17],
    ["helpers.get_input_dataset(job, 'reads').first_dataset_instance().get_size() / 2**30", 5],
    [' 2 * 3', 6],
    ['(n := 2 + 1) * (m := (k := n) + 1) + m + k', 19],
    ['1 if (is_dry := job_wrapper is None) or is_dry else 2', 2],
    ["user.extra_preferences.get('a|b', 3) + (user.extra_preferences['c'] is None)", 4],
    ['2 * \\\n  3; # six\n', 6],
    ["len(f'{255:#x}')", 4],
    ['int(job.history.tags[0].user_value)', 12],
    ["2 if helpers.tag_values_match(entity, ['tool_type_default'], ['gpu']) else 1", 2],
  ])('has the value of its last expression: %j', async (cores, expected) => {
    expect(requireDestination(await route({ cores })).cores).toBe(expected);
  });

  it('can size a job by a file of a data table', async () => {
    const rows = [['small', join(writeRoutingFiles({ index: '12345' }), 'index')]];
    const tables = {
      table: (name: string) => ({ name, rows, columns: new Map(Object.entries({ value: 0, path: 1 })) }),
    };
    const cores = `
import functools, os.path, typing
@functools.lru_cache(maxsize=2)
def measure(suffix: str = '') -> typing.Any:
    try:
        return os.path.getsize(app.tool_data_tables.get('indexes').get_entry('value', 'small', 'path') + suffix)
    except OSError:
        log.warning('missing')
        return 100
measure() + measure('.absent')`;
    expect(requireDestination(await route({ cores }, { tables })).cores).toBe(105);
  });

  it('can reserve a tool for administrators', async () => {
    const tool = { rules: [{ if: 'user.email not in app.config.admin_users', fail: 'Reserved.' }] };
    expect(formatRoutingResult(await route(tool))).toBe('fails: Reserved.');
    expect((await route(tool, { user: { ...ROUTING_TEST_USER, isAdmin: true } })).is).toBe('placed');
  });

  it('can change params and context in execute, and sort the destinations in place', async () => {
    const execute = "entity.params['local_slots'] = '{n}'\nentity.context['n'] = 6";
    const tool = { rules: [{ if: true, execute }], rank: 'candidate_destinations.reverse()\ncandidate_destinations' };
    const result = await route(tool, {}, { a: { runner: 'local' }, b: { runner: 'local' } });
    expect(requireDestination(result)).toMatchObject({ environment: 'b', cores: 6 });
  });

  it.each([
    { rules: [{ if: true, execute: 'entity.cores = 4' }] },
    { cores: 'n = 1\n[(n := one) for one in [2]]\nn' },
    { cores: "entity.context['a'] = tool_params['title']\n1", env: { A: "{cores}{entity.context['a']}" } },
  ])('makes the job wait for a change to the entity that is not supported: %j', async (tool) => {
    const routing = await loadTpvTexts(
      JSON.stringify({ tools: { x: tool }, destinations: { d: { runner: 'local' } } }),
    );
    expect(routing.route(JOB).is).toBe('waits');
  });

  it("can test a role's name that is unsafe in a shell", async () => {
    const execute = `entity.params['local_slots'] = sum(('Users' in role.name) + 2 * (role.name == 'Domain Users')
      + 4 * ('training' in role.name) for role in user.all_roles())`;
    const user = { ...ROUTING_TEST_USER, roles: ['Domain Users'] };
    expect(requireDestination(await route({ rules: [{ if: true, execute }] }, { user })).cores).toBe(3);
  });

  it("cannot pass a user's unsafe text to a command, but can pass the values beside it", async () => {
    const values = 'job.get_param_values(app)';
    expect(requireDestination(await route({ env: { K: `{${values}['index']['k']}` } })).env).toEqual({ K: '21' });
    for (const code of [values, `${values}['title']`, `${values}['title'][0]`, 'job.parameters[0].value']) {
      for (const tool of [
        { env: { A: `{${code}}` } },
        { rules: [{ if: true, execute: `entity.context['a'] = ${code}` }] },
      ])
        expect(formatRoutingResult(await route(tool))).toMatch(/^waits: .*safe in a shell/);
    }
  });
});

describe('a destination', () => {
  it("reads the site's own params, which a local runner does not mistake for its own", async () => {
    const tool = { params: { walltime: 6 } };
    const params = {
      native_specification: "-t {entity.params['walltime'] * 2}:00",
      singularity_run_extra_arguments: '--nv',
    };
    expect(requireDestination(await route(tool, {}, { d: { runner: 'slurm', params } }))).toMatchObject({
      walltimeMs: 12 * HOUR,
      engineArguments: { singularity: '--nv' },
    });
    expect(requireDestination(await route(tool)).walltimeMs).toBeNull();
  });

  it("is preferred if it accepts the tool's type", async () => {
    const destinations = {
      a: { runner: 'local' },
      b: { runner: 'local', scheduling: { accept: ['tool_type_interactive'] } },
    };
    const tool = { ...JOB.tool, type: 'interactive' };
    expect(formatRoutingResult(await route({}, { tool }, destinations))).toBe('placed in b');
    expect(formatRoutingResult(await route({}, {}, destinations))).toBe('placed in a');
  });

  it('receives user-defined tools if job_conf maps their class to it', async () => {
    const folder = writeRoutingFiles({
      'job_conf.yml': `
execution: {default: a, environments: {a: {runner: local}, b: {runner: local}}}
tools: [{class: user_defined, environment: b}]`,
    });
    const routing = await loadRouting({ jobConf: join(folder, 'job_conf.yml'), tpv: [] }, TEST_RESOURCE_DEFAULTS);
    const place = (type: string) => formatRoutingResult(routing.route({ ...JOB, tool: { ...JOB.tool, type } }));
    expect([place('default'), place('user_defined')]).toEqual(['placed in a', 'placed in b']);
  });
});

describe('a TPV file that is named by URL', () => {
  it('is downloaded, and its last good copy is used while the server fails', async () => {
    let body = '';
    let isMoved = false;
    const server = createServer(({ url, socket }, response) => {
      if (isMoved && url !== '/moved')
        response.writeHead(302, { location: `http://localhost:${socket.localPort}/moved` });
      response.end(body);
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/db.yml?token=secret`;
    const folder = writeRoutingFiles({
      'job_conf.yml': `execution: {environments: {tpv: {runner: dynamic_tpv, tpv_config_files: ["${url}"]}}}`,
    });
    const load = async (privateHosts = ['127.0.0.1']) => {
      const downloads = { clock: systemClock, privateHosts, copyFolder: join(folder, 'copies') };
      const routing = await loadRouting(
        { jobConf: join(folder, 'job_conf.yml'), tpv: [] },
        TEST_RESOURCE_DEFAULTS,
        downloads,
      );
      expect(JSON.stringify([routing.problems, routing.route(JOB)])).not.toContain('secret');
      return [routing.route(JOB).is, listRoutingProblems(routing)[0]];
    };
    body = 'destinations: {d: {runner: local}}';
    expect(await load([])).toEqual(['waits', 'waits the download']);
    // A host name needs https, also as the target of a redirect.
    isMoved = true;
    expect(await load(['127.0.0.1', 'localhost'])).toEqual(['waits', 'waits the download']);
    isMoved = false;
    expect(await load()).toEqual(['placed', undefined]);
    body = '{"error": "maintenance"}';
    expect(await load()).toEqual(['placed', 'note the download']);
  });
});
