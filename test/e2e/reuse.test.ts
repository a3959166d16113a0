/** The reuse of published results between real nodes: a teacher at Uppsala, and students there and at Freiburg. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { JobExplanation } from '../../node/commands/jobs.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const UPPSALA = DEMO_INSTITUTIONS.uppsala.name;
const SAMPLES = { a: 'pear\napple\n', b: 'plum\nfig\n' };
const TOOLS = {
  split: `<command>mkdir beside parts '$out.extra_files_path' &amp;&amp; head -n 1 '$input' > parts/first.txt &amp;&amp;
      tail -n 1 '$input' | tee parts/last.txt beside/last '$out.extra_files_path/last.txt' > '$out'</command>
    <inputs><param name="input" type="data"/></inputs>
    <outputs>
      <data name="out" format="txt"><discover_datasets pattern="__designation__" directory="beside" format="txt" visible="true"/></data>
      <collection name="parts" type="list"><discover_datasets pattern="__name_and_ext__" directory="parts"/></collection>
    </outputs>`,
  label: `<command>{ echo '$text $input.element_identifier'; sort '$input'; } > '$out'</command>
    <inputs><param name="input" type="data"/><param name="text" type="text" value="of"/></inputs>
    <outputs><data name="out" format="txt"/></outputs>`,
  measure: `<command>echo #echo len(str($address))# > '$out'</command>
    <inputs><param name="address" type="text"/></inputs>
    <outputs><data name="out" format="txt"/></outputs>`,
  sign: `<command>echo '$__user_email__' > '$out'</command>
    <inputs/><outputs><data name="out" format="txt"/></outputs>`,
  gather: `<command>cat #for $one in $parts# '$one' #end for# > '$out'</command>
    <inputs><param name="parts" type="data_collection" collection_type="list"/></inputs>
    <outputs><data name="out" format="txt"/></outputs>`,
};
const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'Fruit',
  inputs: { samples: { type: 'collection', collection_type: 'list' } },
  steps: {
    split: { tool_id: 'split', in: { input: 'samples' } },
    flatten: { tool_id: '__FLATTEN__', in: { input: 'split/parts' } },
    label: { tool_id: 'label', in: { input: 'flatten/output' } },
    gather: { tool_id: 'gather', in: { parts: 'label/out' }, out: { out: { rename: 'basket' } } },
  },
};

interface Job {
  id: string;
  tool_id: string;
  state: string;
  outputs: Record<string, { id: string }>;
  reused_from?: { history_name: string | null; institution: string };
}

const scratch = scratchFolder('galaxy-reuse-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'info',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const control = (node: string, command: string, args: Record<string, unknown>) =>
  sendControlCommand(network.folderOf(node), command, args);
const hda = (id: string) => ({ src: 'hda', id });

async function createUser(node: string, name: string) {
  const { visitor, history } = await signUpTestUser(network.node(node).ready.url, name);
  const send = (method: string, path: string, json: object = {}) =>
    visitor.api<{ id: string }>(path, { method, json, headers: { origin: visitor.base } });
  const paste = async (text: string, label: string, ext = 'txt') =>
    (await visitor.paste(history, text, { name: label, ext })).id;
  const finished = (id: string) =>
    eventually('the job has succeeded', async () => {
      const job = await visitor.api<Job>(`/api/jobs/${id}`);
      return job.state === 'ok' && job;
    });
  const read = async (id: string, query = '') =>
    String((await visitor.fetch(`/api/datasets/${id}/display${query}`)).body);
  const run = async (tool: string, inputs: object, use_cached_job = true) => {
    const job = await finished((await visitor.runTool(history, tool, { ...inputs, use_cached_job })).jobs[0]?.id ?? '');
    const { reuse } = (await control(node, 'job-explain', { job: job.id })) as JobExplanation;
    return { ...job, why: reuse.join('\n'), output: Object.values(job.outputs)[0]?.id ?? '' };
  };
  return {
    visitor,
    history,
    send,
    paste,
    read,
    run,
    /** Repeats the teacher's job on a new upload. A result that it computed is deleted, so that the next one runs too. */
    async repeat() {
      const job = await run('label', { input: hda(await paste(SAMPLES.a, 'fruit')) });
      if (!job.reused_from) await send('PUT', `/api/datasets/${job.output}`, { deleted: true });
      return job;
    },
    async runWorkflow(use_cached_job: boolean) {
      const { id } = await visitor.importWorkflow(WORKFLOW);
      const elements = [];
      for (const [sample, text] of Object.entries(SAMPLES))
        elements.push({ name: sample, id: await paste(text, name) });
      const inputs = { samples: { src: 'hdca', id: (await visitor.makeList(history, elements)).id } };
      await send('POST', `/api/workflows/${id}/invocations`, {
        history_id: history,
        inputs,
        inputs_by: 'name',
        use_cached_job,
      });
      const jobs = await eventually('the last step is submitted', async () => {
        const all = await visitor.api<Job[]>('/api/jobs');
        return all.some(({ tool_id }) => tool_id === 'gather') && all.filter(({ tool_id }) => tool_id in TOOLS);
      });
      return Promise.all(jobs.map((job) => finished(job.id)));
    },
    /** Returns the name and content of each dataset. */
    async readAll() {
      const all = await visitor.api<{ id: string; name: string }[]>(
        `/api/histories/${history}/contents?v=dev&type=dataset`,
      );
      return Promise.all(
        all.filter((one) => one.name !== name).map(async (one) => `${one.name}: ${await read(one.id)}`),
      );
    },
  };
}

let teacher: Awaited<ReturnType<typeof createUser>>;
let student: typeof teacher;
let taught: { input: string; output: string };

beforeAll(async () => {
  const start = (id: 'uppsala' | 'freiburg') => {
    const folder = join(scratch.path, `tools of ${id}`);
    mkdirSync(folder);
    for (const [tool, body] of Object.entries(TOOLS))
      writeFileSync(
        join(folder, `${tool}.xml`),
        `<tool id="${tool}" name="${tool}" version="1" profile="21.05">${body}</tool>`,
      );
    return network.startNode(id, DEMO_INSTITUTIONS[id], ['--set', `tools.folders=${JSON.stringify([folder])}`]);
  };
  await Promise.all([start('uppsala'), start('freiburg'), network.startCoordinator()]);
  for (const id of network.nodes.keys()) await network.join(id);
  teacher = await createUser('uppsala', 'teacher');
  student = await createUser('freiburg', 'student');
  const input = await teacher.paste(SAMPLES.a, 'fruit');
  taught = { input, output: (await teacher.run('label', { input: hda(input) }, false)).output };
  await teacher.runWorkflow(false);
  await teacher.run('random_lines1', { input: hda(input) }, false);
  await teacher.run('sort1', { input: hda(await teacher.paste('a,b\n3,4\n', 'table', 'csv')), column: '1' }, false);
  await teacher.visitor.rename(teacher.history, 'Lesson <b>1</b>');
  await teacher.send('PUT', `/api/histories/${teacher.history}/publish`);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('reuses nothing until the administrator has switched it on, listed the history and trusted its institution', async () => {
  for (const [reason, name, value] of [
    ['reuse.enabled is off', 'reuse.enabled', true],
    ['neither reuse.histories nor a course', 'reuse.histories', [teacher.history]],
    [`ran at ${UPPSALA}, which is not in`, 'reuse.trustedInstitutions', [UPPSALA]],
  ] as const) {
    expect((await student.repeat()).why).toContain(reason);
    for (const node of network.nodes.keys()) await control(node, 'option', { name, value });
  }
  const job = await student.repeat();
  expect(job.reused_from, job.why).toMatchObject({ institution: UPPSALA, history_name: 'Lesson <b>1</b>' });
  expect(await student.read(job.output)).toBe('of fruit\napple\npear\n');
});

it('gives a workflow with mapped jobs and discovered outputs the names and content of a fresh run', async () => {
  const [reusing, running] = [await createUser('freiburg', 'reusing'), await createUser('freiburg', 'running')];
  const jobs = await reusing.runWorkflow(true);
  expect(jobs.map((job) => job.reused_from?.institution)).toEqual(Array(7).fill(UPPSALA));
  expect((await running.runWorkflow(false)).filter((job) => job.reused_from)).toEqual([]);
  // Later item numbers depend on which job finishes first.
  const list = async (user: typeof teacher) => (await user.readAll()).map((one) => one.replace(/\d\d/g, 'N')).sort();
  expect(await list(reusing)).toEqual(await list(running));
  expect(await list(reusing)).toContain('split on data 1 (last): apple\n');
  const split = jobs.find(({ tool_id }) => tool_id === 'split')?.outputs.out?.id ?? '';
  expect(await reusing.read(split, '?filename=last.txt')).toBe(await reusing.read(split));
});

it("keeps the user's own job cache working after a reused step", async () => {
  const input = hda(await student.paste(SAMPLES.a, 'fruit'));
  const runBoth = async () => student.run('cat1', { input1: hda((await student.run('label', { input })).output) });
  const { id } = await runBoth();
  expect(await runBoth()).toMatchObject({ copied_from_job_id: id });
});

it('reuses an implicit conversion and the job that reads it', async () => {
  const job = await student.run('sort1', { input: hda(await student.paste('a,b\n3,4\n', 'own', 'csv')), column: '1' });
  expect(job.reused_from, job.why).toBeDefined();
  const [conversion] = await student.visitor.api<Job[]>('/api/jobs?tool_id=csv_to_tabular');
  expect(await student.visitor.api(`/api/jobs/${conversion?.id}`)).toHaveProperty('reused_from');
});

it.each([
  ['other content', 'label', 'kiwi\n', 'fruit', {}, 'other content'],
  ['a name that reaches the command', 'label', SAMPLES.a, 'mine', {}, "another command: an input's name"],
  ['another parameter', 'label', SAMPLES.a, 'fruit', { text: 'from' }, 'another command: the parameter "text" differs'],
  ['no seed', 'random_lines1', SAMPLES.a, 'fruit', {}, 'without a seed'],
])('runs a job with %s, and says why', async (_, tool, text, name, more, reason) => {
  const job = await student.run(tool, { input: hda(await student.paste(text, name)), ...more });
  expect([job.reused_from, job.why]).toEqual([undefined, expect.stringContaining(reason)]);
});

it('reuses a random selection only with the same seed, and as a fresh run makes it', async () => {
  const lines = Array.from({ length: 50 }, (_, index) => `${index}\n`).join('');
  const select = async (user: typeof teacher, seed: string, usesCache: boolean) => {
    const seeded = { 'seed_source|seed_source_selector': 'set_seed', 'seed_source|seed': seed };
    return user.run(
      'random_lines1',
      { input: hda(await user.paste(lines, 'lines')), num_lines: 5, ...seeded },
      usesCache,
    );
  };
  await select(teacher, '7', false);
  const user = await createUser('uppsala', 'seeding');
  const [same, other, fresh] = [
    await select(user, '7', true),
    await select(user, '8', true),
    await select(user, '7', false),
  ];
  expect(
    [same, other, fresh].map((job) => 'reused_from' in job),
    same.why,
  ).toEqual([true, false, false]);
  expect(await user.read(same.output)).toBe(await user.read(fresh.output));
});

it("runs a job whose command has the user's address, or that picks at random inside a table tool", async () => {
  const user = await createUser('uppsala', 'signing');
  await teacher.run('sign', {}, false);
  expect((await user.run('sign', {})).why).toContain('another command');
  const input1 = hda(await user.paste('a\t1\na\t2\n', 'table', 'tabular'));
  const picking = { input1, groupcol: '1', 'operations_0|optype': 'random', 'operations_0|opcol': '2' };
  expect((await user.run('Grouping1', picking)).why).toContain('without a seed');
});

it("gives an output the genome build and name tags of the user's input", async () => {
  const input = await student.paste(SAMPLES.a, 'fruit');
  await student.visitor.waitForDataset(input);
  const own = { genome_build: 'hg38', tags: ['name:mine'] };
  await student.send('PUT', `/api/datasets/${input}`, own);
  const job = await student.run('label', { input: hda(input) });
  expect(job.reused_from, job.why).toBeDefined();
  expect(await student.visitor.api(`/api/datasets/${job.output}`)).toMatchObject(own);
});

it('does not confirm a parameter that readers are not shown', async () => {
  const guess = async (user: typeof teacher, usesCache: boolean) =>
    user.run('measure', { address: 'https://example.org/?token=aardvark' }, usesCache);
  await guess(teacher, false);
  expect((await guess(await createUser('uppsala', 'guessing'), true)).why).toContain('no successful job of this tool');
});

it('runs the job while the original is restricted, deleted or edited', async () => {
  const colleague = await createUser('uppsala', 'colleague');
  for (const id of [taught.input, taught.output]) {
    for (const [path, change, undo] of [
      ['/permissions', { action: 'make_private' }, { action: 'remove_restrictions' }],
      ['', { deleted: true }, { deleted: false }],
    ] as const) {
      await teacher.send('PUT', `/api/datasets/${id}${path}`, change);
      expect((await colleague.repeat()).reused_from).toBeUndefined();
      await teacher.send('PUT', `/api/datasets/${id}${path}`, undo);
      expect((await colleague.repeat()).reused_from).toBeDefined();
    }
  }
  for (const edited of ['input', 'output'] as const) {
    const input = await teacher.paste(`${edited}\n`, 'note');
    const items = { input, output: (await teacher.run('cat1', { input1: hda(input) }, false)).output };
    await teacher.send('PUT', `/api/datasets/${items[edited]}`, { datatype: 'tabular' });
    const { why } = await colleague.run('cat1', { input1: hda(await colleague.paste(`${edited}\n`, 'note')) });
    expect(why).toMatch(new RegExp(`has an ${edited} that .* edited`));
  }
});

it("gives all outputs the restrictions of the user's input, and hides their origin from other readers", async () => {
  const careful = await createUser('freiburg', 'careful');
  const input = await careful.paste(SAMPLES.a, 'secret');
  await careful.send('PUT', `/api/histories/${careful.history}/publish`);
  await careful.send('PUT', `/api/datasets/${input}/permissions`, { action: 'make_private' });
  const job = await careful.run('split', { input: hda(input) });
  expect(job.reused_from, job.why).toBeDefined();
  const all = await careful.visitor.api<{ id: string }[]>(
    `/api/histories/${careful.history}/contents?v=dev&type=dataset`,
  );
  expect(all).toHaveLength(5);
  for (const { id } of all) expect((await student.visitor.fetch(`/api/datasets/${id}/display`)).status).toBe(403);
  const { misc_info } = await careful.visitor.api(`/api/datasets/${job.output}`);
  await careful.send('PUT', `/api/datasets/${job.output}`, { info: `${misc_info}\nA note.` });
  await careful.send('PUT', `/api/datasets/${job.output}/permissions`, { action: 'remove_restrictions' });
  for (const path of [`datasets/${job.output}`, `jobs/${job.id}?full=true`])
    expect(JSON.stringify(await student.visitor.api(`/api/${path}`))).not.toContain('reused');
});

it('lets a local-only account reuse only within its institution', async () => {
  for (const [node, reason] of [
    ['freiburg', 'only within its own'],
    ['uppsala', 'The result is that of'],
  ] as const) {
    const user = await createUser(node, `local-${node}`);
    await control(node, 'user-local-only', { login: `local-${node}`, localOnly: true });
    expect((await user.repeat()).why).toContain(reason);
    await control(node, 'user-local-only', { login: `local-${node}`, localOnly: false });
  }
});

itWithPrograms('chromium')('shows a student where her result came from, and lets her run it afresh', async () => {
  const { url } = network.node('freiburg').ready;
  const user = await createUser('freiburg', 'browsing');
  await user.visitor.waitForDataset(await user.paste(SAMPLES.a, 'fruit'));
  const browser = await TestBrowser.open('reuse');
  try {
    const { page } = browser;
    const item = (hid: number) =>
      page.locator(`#current-history-panel .content-item[data-hid="${hid}"][data-state="ok"]`);
    await browser.signIn(url, 'browsing', getTestPassword('browsing'));
    await page.goto(`${url}/?tool_id=label`);
    await page.locator('#form-element-use_cached_job .custom-control-label').click();
    await browser.screenshot('1-form');
    await page.locator('#execute').first().click();
    await item(2).locator('.content-title').click();
    await item(2).getByText(`It was computed at ${UPPSALA}`).waitFor();
    await item(2).locator('.info-btn, .params-btn').click();
    await page.getByText('reused from the published history "Lesson <b>1</b>"').scrollIntoViewIfNeeded();
    await browser.screenshot('2-origin');
    await item(2).locator('.rerun-btn').click();
    await page.locator('#execute').first().click();
    await item(3).locator('.content-title').click();
    await item(3).locator('.dataset-peek', { hasText: 'apple' }).waitFor();
    await browser.screenshot('3-afresh');
    expect(await item(3).textContent()).not.toContain('reused');
    expect(browser.unexpected([])).toEqual([]);
  } finally {
    await browser.close();
  }
});

it('keeps a result after its withdrawal and the erasure of its publisher, and reuses it no more', async () => {
  const leaver = await createUser('uppsala', 'leaver');
  const input = await leaver.paste('quince\n', 'last');
  await leaver.run('label', { input: hda(input) }, false);
  await leaver.send('PUT', `/api/histories/${leaver.history}/publish`);
  // No list has this history, so only the copies lead to it.
  const copy = (user: typeof teacher) =>
    eventually('the input is published', () =>
      user.send('POST', `/api/histories/${user.history}/contents`, { source: 'hda', content: input }),
    );
  const late = await createUser('freiburg', 'late');
  const [own, lateCopy] = [await copy(student), await copy(late)];
  const job = await student.run('label', { input: hda(own.id) });
  expect(job.reused_from, job.why).toBeDefined();

  await leaver.send('PUT', `/api/histories/${leaver.history}/unpublish`);
  const origin = async () => (await student.visitor.api<Job>(`/api/jobs/${job.id}`)).reused_from;
  await expect.poll(origin).toMatchObject({ institution: UPPSALA, history_name: null });
  const fresh = await late.run('label', { input: hda(lateCopy.id) });
  expect(fresh.reused_from).toBeUndefined();
  await late.send('DELETE', `/api/histories/${late.history}/contents/${fresh.output}?purge=true`);

  await network.node('uppsala').command('user', 'erase', 'leaver', '--yes');
  expect(await student.read(job.output)).toBe('of last\nquince\n');
  expect(await origin()).toMatchObject({ institution: UPPSALA, history_name: null });
});

it('reuses a result after the node that computed it was drained', async () => {
  await network.node('uppsala').command('drain', '--accept-copies', '1');
  const job = await student.repeat();
  expect(job.reused_from, job.why).toMatchObject({ institution: UPPSALA });
  expect(await student.read(job.output)).toBe('of fruit\napple\npear\n');
});
