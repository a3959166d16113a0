/**
 * Measures whether cost follows the work: the CPU time to create a number of items of one kind, and to build run forms
 * with many steps or many datasets.
 */
import { z } from 'zod';
import { SimulatedBrowser } from './browser.js';
import type { AccountGenerator, GeneratedUser } from './folder.js';
import { cpuPerCall, measureWithBystander } from './history.js';
import {
  getLiveThreadsCpuMs,
  getProcessMemoryMb,
  type MeasuredNodeProcess,
  type MetricRecorder,
} from './node-process.js';

const created = z.object({ id: z.string() });
const library = z.object({ id: z.string(), root_folder_id: z.string() });
const folderPage = z.object({ metadata: z.object({ total_rows: z.number() }) });
const runForm = z.object({ steps: z.array(z.unknown()) });

/** Requests of each kind that are sent first, so that compiling code is not counted into the smallest case. */
const WARM_UP_CALLS = 20;
/** Number of items in the library folder whose first page is measured. */
const FOLDER_ITEMS = 500;
const CALLS = 10;

export interface CreationUsers {
  admin: GeneratedUser;
  member: GeneratedUser;
}

export async function generateCreationUsers(maker: AccountGenerator): Promise<CreationUsers> {
  const [admin, member] = [await maker.user(1), await maker.user(1)];
  await maker.core.accounts.admins.grant(admin.account);
  return { admin, member };
}

/** Creates `count` items of each kind, and then lists a restricted library as a member of all the groups. */
export async function measureCreation(
  node: MeasuredNodeProcess,
  { admin, member, count, folderItems = FOLDER_ITEMS }: CreationUsers & { count: number; folderItems?: number },
  note: MetricRecorder,
): Promise<void> {
  const [browser, reader] = [new SimulatedBrowser(node.url, admin), new SimulatedBrowser(node.url, member)];
  const post = async (path: string, json: object): Promise<unknown> =>
    JSON.parse(await browser.ask(path, { method: 'POST', json }));
  const measure = async (metric: string, create: (name: string) => Promise<unknown>) => {
    for (let n = 0; n < Math.min(count, WARM_UP_CALLS); n++) await create(`first ${n}`);
    const before = getLiveThreadsCpuMs(node);
    for (let n = 0; n < count; n++) await create(`${metric} ${n}`);
    note(metric, 'CPU s', (getLiveThreadsCpuMs(node) - before) / 1000);
  };
  try {
    const users = [member.account];
    let role = '';
    const { id, root_folder_id: root } = library.parse(await post('/api/libraries', { name: 'Growing' }));
    const copy = (folder: string) => post(`/api/folders/${folder}/contents`, { from_hda_id: admin.datasets[0] });
    await measure('roles', async (name) => {
      role = created.parse(await post('/api/roles', { name, description: '' })).id;
    });
    await measure('groups', (name) =>
      post('/api/groups', { name: `with ${name}`, user_ids: users, role_ids: [role], auto_create_role: true }),
    );
    await measure('quotas', (name) => post('/api/quotas', { name, description: '', amount: '1 TB', in_users: users }));
    await measure('folders', (name) => post(`/api/folders/${root}`, { name }));
    await measure('library_datasets', () => copy(root));
    await measure('workflows', (name) => post('/api/workflows', { workflow: buildChain(1, name) }));
    await measure('pages', (title) => post('/api/pages', { title, content: title, content_format: 'markdown' }));

    const folder = created.parse(await post(`/api/folders/${root}`, { name: 'Restricted' })).id;
    for (let n = 0; n < folderItems; n++) await copy(folder);
    await post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', access_ids: [role] });
    const page = async () => {
      const { metadata } = folderPage.parse(JSON.parse(await reader.ask(`/api/folders/${folder}/contents?limit=10`)));
      if (metadata.total_rows !== folderItems) throw new Error(`the folder lists ${metadata.total_rows} items`);
    };
    note('library_page', 'CPU ms', await cpuPerCall(node, CALLS, page));
  } finally {
    browser.close();
    reader.close();
  }
}

/** Measures the run form of a workflow with `steps` steps, for the owner's history. */
export async function measureRunForm(
  node: MeasuredNodeProcess,
  { owner, steps }: { owner: GeneratedUser; steps: number },
): Promise<number> {
  return withRunForm(node, owner, steps, (request) => cpuPerCall(node, CALLS, request));
}

/** Measures one large run form: its time, the node's memory, and another user's longest wait. */
export async function measureLargeRunForm(
  node: MeasuredNodeProcess,
  { owner, other, steps }: { owner: GeneratedUser; other: GeneratedUser; steps: number },
  note: MetricRecorder,
): Promise<void> {
  const bystander = new SimulatedBrowser(node.url, other);
  try {
    await bystander.page();
    await withRunForm(node, owner, steps, (request) => measureWithBystander(node, bystander, note, 'largest', request));
    note('rss_peak', 'MB', getProcessMemoryMb(node, 'VmHWM'));
  } finally {
    bystander.close();
  }
}

async function withRunForm<T>(
  node: MeasuredNodeProcess,
  owner: GeneratedUser,
  steps: number,
  work: (request: () => Promise<unknown>) => Promise<T>,
): Promise<T> {
  const browser = new SimulatedBrowser(node.url, owner);
  const save = async (length: number) => {
    const json = { workflow: buildChain(length, `${length} steps`) };
    const { id } = created.parse(JSON.parse(await browser.ask('/api/workflows', { method: 'POST', json })));
    return () => browser.ask(`/api/workflows/${id}/download?style=run&history_id=${owner.history}`);
  };
  try {
    // The browser keeps only the start of a long response, so the content is checked on a short form.
    const { steps: shown } = runForm.parse(JSON.parse(await (await save(1))()));
    const offered = new Set(JSON.stringify(shown[1]).match(/"id":"[0-9a-f]{16}"/g));
    if (offered.size !== owner.datasets.length) throw new Error(`the run form offers ${offered.size} datasets`);
    return await work(await save(steps));
  } finally {
    browser.close();
  }
}

/** Builds a workflow in which an input is followed by a chain of `cat1` steps. */
function buildChain(length: number, name: string): object {
  const tools = Array.from({ length }, (_, before) => ({
    id: before + 1,
    type: 'tool',
    tool_id: 'cat1',
    tool_state: '{}',
    input_connections: { input1: { id: before, output_name: before === 0 ? 'output' : 'out_file1' } },
  }));
  const steps = [{ id: 0, type: 'data_input', label: 'reads' }, ...tools];
  return { a_galaxy_workflow: 'true', 'format-version': '0.1', name, steps: { ...steps } };
}
