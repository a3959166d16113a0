/** What an administrator does before and after the switch, with the commands of a node in this process. */
import { existsSync, readdirSync, readFileSync, readlinkSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { JobListResult } from '../../../../node/commands/job-admin.js';
import type { ImportFinding } from '../../../../node/import/context.js';
import { openScene } from '../../../fixtures/node/import/run-scene.js';
import { buildWrapper } from '../../../fixtures/node/import/setup-fixture.js';
import { OLD_API_KEYS } from '../../../fixtures/node/import/small-server.js';
import { skipsPostgres } from '../../../support/galaxy-server/fixture.js';
import { eventually } from '../../../support/stand-alone.js';

type Scene = Awaited<ReturnType<typeof openScene>>;

const MAPPER = buildWrapper('mapper').replace(
  '<inputs/>',
  `<inputs><param name="reads" type="data" format="data"/><param name="seed" type="integer" min="1"/>
    <param name="genome" type="select"><options from_data_table="lab"/></param></inputs>`,
);
const SHELL = buildWrapper('shell', '1', { command: "{ $script; } > '$out'" }).replace(
  '<inputs/>',
  '<inputs><param name="script" type="text"><sanitizer sanitize="false"/></param></inputs>',
);

async function submit({ node, galaxy, rows }: Scene, user: 'ada' | 'bob', script: string) {
  const history = galaxy.cipher.encode(user === 'ada' ? rows.draft : rows.own);
  const response = await fetch(`${node.describe().url}/api/tools`, {
    method: 'POST',
    headers: { 'x-api-key': OLD_API_KEYS[user], 'content-type': 'application/json' },
    body: JSON.stringify({ tool_id: 'shell', history_id: history, inputs: { script } }),
  });
  const { jobs, outputs } = (await response.json()) as Record<'jobs' | 'outputs', [{ id: string }]>;
  return { job: jobs[0].id, output: outputs[0].id };
}

const listJobs = async ({ ask }: Scene, filter = {}) =>
  ((await ask('job-list', filter)) as JobListResult).jobs.map(({ id }) => id);

describe.each(['sqlite', 'postgres'] as const)('a dry run on %s', (system) => {
  it.skipIf(system === 'postgres' && skipsPostgres)('tells the first day, and installs nothing', async () => {
    const tables = { site_billing: 'note', site_empty: 'note', job_export_history_archive: 'history_id dataset_id' };
    const settings = { tool_config_file: 'tools.xml', tool_data_table_config_path: 'tables.xml', enable_quotas: true };
    const { galaxy, rows, dataFolder, run, ask } = await openScene({ system, tables, settings });
    const requirement =
      '<requirements><requirement type="package" version="1">no-such-package</requirement></requirements>';
    galaxy.writeFile('tools/lab/mapper.xml', MAPPER);
    galaxy.writeFile(
      'tools/lab/needy.xml',
      buildWrapper('needy', '1.0', { body: requirement, command: 'no-such-package' }),
    );
    const shed = 'shed.example.org/repos/lab/kit';
    for (const id of ['listed', 'disabled'])
      galaxy.writeFile(`tools/${shed}/aaaaaaaaaaaa/kit/${id}.xml`, buildWrapper(id));
    galaxy.writeFile(
      'config/tools.xml',
      `<toolbox tool_path="tools"><tool file="lab/mapper.xml"/><tool file="lab/needy.xml"/>
        <tool file="${shed}/aaaaaaaaaaaa/kit/listed.xml" guid="${shed}/listed/1.0"/></toolbox>`,
    );
    const loc = galaxy.writeFile('genomes/lab.loc', 'yeast\tYeast\n');
    galaxy.writeFile(
      'config/tables.xml',
      `<tables><table name="lab"><columns>value, name</columns><file path="${loc}"/></table></tables>`,
    );
    const addWorkflow = async (name: string, step: object, more = {}) => {
      const stored = await galaxy.insert('stored_workflow', { user_id: rows.ada.id, name, ...more });
      const version = await galaxy.insert('workflow', { stored_workflow_id: stored, name });
      await galaxy.update('stored_workflow', stored, { latest_workflow_id: version });
      await galaxy.insert('workflow_step', {
        workflow_id: version,
        type: 'tool',
        order_index: 0,
        tool_inputs: {},
        ...step,
      });
    };
    const asked = { __class__: 'RuntimeValue' };
    await addWorkflow('Fine', { tool_id: 'mapper', tool_inputs: { reads: asked, seed: asked, genome: 'yeast' } });
    await addWorkflow('Listed', { tool_id: `${shed}/listed/1.0` });
    await addWorkflow('Deleted', { tool_id: 'gone' }, { deleted: true });
    await addWorkflow('Genome', { tool_id: 'mapper', tool_inputs: { seed: 1, genome: 'mouse' } });
    await addWorkflow('Disabled', { tool_id: `${shed}/disabled/1.0` });
    await addWorkflow('Program', { tool_id: 'needy' });
    await addWorkflow('Type', { type: 'data_input', tool_inputs: { format: ['plate'] } });
    await addWorkflow('Step', { type: 'teleport' });
    await galaxy.addUser('proxied', { external: true });
    await galaxy.addUser('departed', { external: true, deleted: true });
    const purged = await galaxy.addUser('purged', { deleted: true, purged: true });
    await galaxy.addHistory(purged.id, { importable: true, slug: 'thesis' });
    await galaxy.insert('job_export_history_archive', { history_id: rows.paper, dataset_id: rows.figure.dataset });
    await galaxy.insert('dataset_permissions', {
      dataset_id: rows.notes.dataset,
      action: 'access',
      role_id: rows.ada.role,
    });
    await galaxy.insert('site_billing', { note: 'paid' });
    await galaxy.insert('history_rating_association', { history_id: rows.paper, user_id: rows.bob.id, rating: 5 });
    await galaxy.update('galaxy_user', rows.bob.id, { disk_usage: 5 });
    const quota = await galaxy.insert('quota', { name: 'tiny', bytes: 2 });
    await galaxy.insert('user_quota_association', { user_id: rows.bob.id, quota_id: quota });

    const { report, text, isMatched } = await run({ mode: 'dry-run' });
    const list = (wanted: string) =>
      (JSON.parse(readFileSync(report.json, 'utf8')).lines as (ImportFinding & { email?: string })[])
        .filter(({ rule }) => rule === wanted)
        .map(({ email, table, detail }) => `${email ?? table} ${detail}`);
    const matching = (...patterns: RegExp[]) => patterns.map((pattern) => expect.stringMatching(pattern));
    expect(list('user-blocked')).toEqual(matching(/^proxied@.*user passwd/));
    expect(list('workflow-blocked')).toEqual(
      matching(
        /^ada@.*"Genome".*mouse/,
        /"Disabled".*disabled\/1.0 is missing/,
        /"Program".*no-such-package/,
        /"Type".*plate is missing/,
        /"Step": step 1 .*teleport/,
      ),
    );
    expect(list('link-broken')).toEqual(matching(/\/u\/purged\/h\/thesis leads nowhere/, /^ada@.*\/exports\//));
    expect(list('links-private')).toEqual(matching(/^bob@.* 1 dataset /));
    expect(list('table-not-read')).toEqual([
      'history_rating_association 1 row',
      'job_export_history_archive 1 row',
      'site_billing 1 row',
    ]);
    expect(text.join('\n')).toMatch(/would be blocked:\n.*\n.*proxied@.*\n.*quota-exceeded.*\n.*bob@/);
    expect([
      isMatched,
      ...['tools', 'tool-data', 'cache/import'].filter((one) => existsSync(join(dataFolder, one))),
    ]).toEqual([true]);

    await ask('option', { name: 'sharing.visitors', value: false });
    await run({ mode: 'dry-run' });
    expect(list('link-broken')[0]).toContain('/u/ada/h/paper needs a sign-in');
  });
});

it('accepts a lost index without accepting a lost disk', async () => {
  const { galaxy, rows, run } = await openScene();
  const index = await galaxy.insert('metadata_file', { name: 'bam_index', hda_id: rows.reads.id });
  await galaxy.update('history_dataset_association', rows.reads.id, {
    extension: 'bam',
    metadata: { bam_index: index },
  });
  await galaxy.update('dataset', rows.notes.dataset, { total_size: 100 });
  const accept = { 'index-missing': 1, 'extra-files-missing': 1 };
  const first = await run();
  expect(first.differences).toEqual(accept);
  expect(first.text.join()).toContain('--accept index-missing=1');
  await expect(run({ finish: true, accept: { index: 1 } })).rejects.toMatchObject({ code: 'import/unknown-kind' });

  const files = [];
  for (const content of ['one', 'two'])
    files.push(galaxy.getDatasetPath((await galaxy.addDataset(rows.own, { content })).dataset));
  for (const file of files) renameSync(file, `${file}.away`);
  expect((await run({ finish: true, accept: { ...accept, 'index-missing': 9 } })).isFinished).toBe(false);
  const last = { finish: true, accept: { ...accept, 'dataset-file-missing': 1 } };
  expect((await run(last)).problems.at(-1)).toContain('2 × dataset-file-missing (1 accepted)');
  renameSync(`${files[0]}.away`, `${files[0]}`);
  expect(await run(last)).toMatchObject({ isMatched: false, isFinished: true });
});

it('does not suggest accepting what the report cannot list', async () => {
  const { galaxy, run } = await openScene();
  await run();
  await galaxy.execute('ALTER TABLE default_history_permissions RENAME COLUMN history_id TO other');
  await galaxy.update('history', {}, { name: 'Renamed' });
  const { isFinished, differences, text } = await run({ finish: true, accept: { 'unit-failed': 9 } });
  expect([isFinished, differences?.['withdrawals-skipped']]).toEqual([false, 2]);
  expect(text.join()).not.toContain('--finish --accept');
  await expect(run({ finish: true, accept: { 'table-changed': 1 } })).rejects.toMatchObject({
    code: 'import/unknown-kind',
  });
});

describe('a rehearsal', () => {
  it('needs a node of its own', async () => {
    const { run, accountOf } = await openScene();
    await expect(run({ rehearsal: true })).rejects.toMatchObject({ code: 'import/not-rehearsal' });
    expect(await accountOf('ada')).toBeUndefined();
    for (const more of [{ 'jobs.isolation': 'off' as const }, { 'jobs.writable': ['/srv'] }])
      await expect(openScene({}, undefined, { rehearsal: true, ...more })).rejects.toMatchObject({
        code: 'import/rehearsal-option',
      });
  });

  it('runs jobs, but reaches no old file, cluster, file source, mail server or network', async () => {
    const runners = { slurm: { load: 'galaxy.jobs.runners.slurm:SlurmJobRunner' } };
    const settings = {
      job_config: { runners, execution: { default: 'cluster', environments: { cluster: { runner: 'slurm' } } } },
      ftp_upload_dir: 'ftp',
      file_sources: [{ type: 'posix', id: 'lab', label: 'Lab', root: 'lab', writable: true }],
    };
    const scene = await openScene({ settings }, SHELL, { rehearsal: true });
    const { galaxy, rows, run, ask, request, accountOf } = scene;
    for (const folder of ['ftp', 'lab']) galaxy.writeFile(`${folder}/kept`, '');
    const describeFiles = () =>
      readdirSync(galaxy.root, { recursive: true, encoding: 'utf8' }).map((path) => [
        path,
        statSync(join(galaxy.root, path)).ctimeMs,
      ]);
    const before = describeFiles();
    await expect(run()).rejects.toMatchObject({ code: 'import/rehearsal' });
    await expect(run({ rehearsal: true, inPlace: true })).rejects.toMatchObject({ code: 'import/rehearsal-in-place' });
    await expect(run({ rehearsal: true, only: ['eve'] })).rejects.toMatchObject({ code: 'import/no-such-user' });
    expect(
      await ask('import-galaxy', { file: galaxy.file, mode: 'rehearsal', only: ['Bob@example.org'] }),
    ).toMatchObject({
      isFinished: true,
      findings: { 'setup-not-rehearsed': 3 },
    });
    expect(await accountOf('ada')).toBeUndefined();
    expect(await (await request('bob', 'remote_files/plugins')).json()).toEqual([]);
    await ask('option', { name: 'mail.from', value: 'galaxy@example.org' });
    await expect(ask('option', { name: 'mail.server', value: 'mail.invalid:25' })).rejects.toMatchObject({
      code: 'import/rehearsal-option',
    });
    await expect(ask('join', { line: '' })).rejects.toMatchObject({ code: 'import/rehearsal' });

    const script = `rm -f ${galaxy.getDatasetPath(rows.reads.dataset)} 2>/dev/null; readlink /proc/self/ns/net`;
    const { output } = await submit(scene, 'bob', script);
    await eventually('the job has ended', async () => (await listJobs(scene)).length === 0);
    const network = (await (await request('bob', `datasets/${output}/display`)).text()).trim();
    expect(network).toMatch(/^net:/);
    expect(network).not.toBe(readlinkSync('/proc/self/ns/net'));
    expect(describeFiles()).toEqual(before);
  });
});

it('lists and cancels the jobs of all users', async () => {
  const scene = await openScene({}, SHELL, { 'jobs.slots': 1 });
  const { run, ask } = scene;
  await run({ finish: true });
  const { job: running } = await submit(scene, 'ada', 'sleep 600');
  await eventually('the job runs', async () => (await listJobs(scene, { states: ['running'] })).length === 1);
  const { job: queued } = await submit(scene, 'bob', 'sleep 600');
  const old = await listJobs(scene, { all: true, olderThanMs: 86_400_000 });
  expect(await listJobs(scene, { all: true })).toEqual([queued, running, old[0]]);
  for (const filter of [{}, { all: true, tool: 'hel' }, { all: true, sinceMs: 86_400_000 }])
    expect(await listJobs(scene, filter)).toEqual([queued, running]);
  expect(await listJobs(scene, { login: 'ada' })).toEqual([running]);
  const page = (await ask('job-list', { all: true, limit: 1 })) as JobListResult;
  expect(page).toMatchObject({ hasMore: true, jobs: [{ id: queued, email: 'bob@example.org', tool: 'shell' }] });
  expect(await listJobs(scene, { history: page.jobs[0]?.history })).toEqual([queued]);
  const { galaxy, rows } = scene;
  const job = galaxy.cipher.encode(rows.job);
  expect(await listJobs(scene, { all: true, history: galaxy.cipher.encode(rows.paper) })).toContain(old[0]);
  expect(await ask('job-explain', { job })).toMatchObject({ job: old[0] });
  expect(await ask('job-cancel', { jobs: [job] })).toMatchObject({ alreadyEnded: [job] });
  await expect(listJobs(scene, { tool: '' })).rejects.toThrow(/tool/);

  const unknown = 'f'.repeat(16);
  expect(await ask('job-cancel', { jobs: [unknown, queued, running, ...old], message: 'Too long.' })).toMatchObject({
    cancelled: [queued, running],
    alreadyEnded: old,
    failed: [{ id: unknown }],
  });
  await eventually('the run has ended', () => scene.node.parts.jobs.running().length === 0);
  expect((await ask('job-list', { states: ['deleted'] })).jobs).toMatchObject([
    { reason: 'Too long.' },
    { reason: 'The job was cancelled while it was running. Too long.' },
  ]);
  expect((await ask('audit', { limit: 1, user: 'bob' })).events).toMatchObject([
    { action: 'job.cancelled', id: queued },
  ]);
});

it('explains why a loopback address in galaxy.yml is not enough', async () => {
  const url = 'http://127.0.0.1:8080';
  const { run } = await openScene({ settings: { galaxy_infrastructure_url: url, galaxy_external_url: url } });
  const warning = expect.stringMatching(/no public address.*loopback.*--host/);
  expect((await run({ mode: 'dry-run' })).warnings).toContainEqual(warning);
  expect((await run({ mode: 'dry-run', hosts: ['old.example'] })).warnings).not.toContainEqual(warning);
});

it("forecasts that a workflow with a user's own tool runs once a group gives the user the role for that", async () => {
  const tables = { user_dynamic_tool_association: 'user_id dynamic_tool_id hidden:flag active:flag=true' };
  const { galaxy, rows, run } = await openScene({ tables }, undefined, { 'tools.userTools': 'admins' });
  const own = { user_id: rows.ada.id };
  const tool = await galaxy.insert('dynamic_tool', {
    uuid: '7d4448409dc041d1b2455ffdce74fad2',
    value: { class: 'GalaxyUserTool', id: 'count', name: 'Count' },
  });
  await galaxy.insert('user_dynamic_tool_association', { ...own, dynamic_tool_id: tool });
  const stored = await galaxy.insert('stored_workflow', { ...own, name: 'Own' });
  const version = await galaxy.insert('workflow', { stored_workflow_id: stored, name: 'Own' });
  await galaxy.update('stored_workflow', stored, { latest_workflow_id: version });
  const step = { type: 'tool', order_index: 0, tool_inputs: {}, tool_id: 'count', dynamic_tool_id: tool };
  await galaxy.insert('workflow_step', { ...step, workflow_id: version });
  const isForbidden = async () => (await run({ mode: 'dry-run' })).text.join().includes('tools.userTools forbids');
  const role = await galaxy.insert('role', { name: 'Authors', type: 'user_tool_execute' });
  const group = await galaxy.insert('galaxy_group', { name: 'Lab' });
  await galaxy.insert('group_role_association', { group_id: group, role_id: role });
  expect(await isForbidden()).toBe(true);
  await galaxy.insert('user_group_association', { ...own, group_id: group });
  expect(await isForbidden()).toBe(false);
});
