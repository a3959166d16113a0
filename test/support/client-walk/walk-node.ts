/** Starts a node on which every page of the web client has something to show. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { createApiFixtureUser } from '../all-routes-fixture.js';
import { writeTemplates } from '../source-templates.js';
import { eventually, getTestPassword, startStandaloneTestNode } from '../stand-alone.js';
import { createPublishedItems, sendAs, type WalkItems } from './published-items.js';

const REPORT = '# Summary\n\nAll **12** samples passed.\n';
const NOTEBOOK = { title: 'Plaque counts', content_format: 'markdown', content: 'Counted on **Monday**' };

/** Waits until the node has its web client and visualisations, which it downloads in a fresh checkout. */
export async function waitForWebClient(url: string): Promise<void> {
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  await eventually('the visualisations are there', async () => (await fetch(`${url}/api/plugins/tabulator`)).ok);
}

/** Starts a node with the user ada and the administrator grace, and returns the ids of their items. */
export async function startWalkNode(scratch: string, listen: string): Promise<{ url: string; items: WalkItems }> {
  const folder = join(scratch, 'node');
  const settings = [`uploads.fileSourceTemplates=${writeFolderTemplates(scratch)}`, 'tools.userTools=everyone'];
  const more = settings.flatMap((setting) => ['--set', setting]);
  const { url } = await startStandaloneTestNode({ folder, listen, more });
  await waitForWebClient(url);
  const [user, administrator] = await Promise.all([
    createApiFixtureUser({ url, folder }, 'ada'),
    createApiFixtureUser({ url, folder }, 'grace', { admin: true }),
  ]);
  const [ada, grace] = await Promise.all([signIn(url, 'ada'), signIn(url, 'grace')]);
  const owned = Object.fromEntries(user.things) as Record<string, string>;
  const administered = Object.fromEntries(administrator.things) as Record<string, string>;

  const history = (await sendAs(ada, 'POST', '/api/histories')).id;
  await ada.api(`/history/set_as_current?id=${history}`);
  const published = await createPublishedItems(ada, history);
  for (const kind of ['histories', 'workflows', 'visualizations'])
    await sendAs(grace, 'PUT', `/api/${kind}/${administered[kind]}/share_with_users`, { user_ids: [user.account] });
  const archived = await sendAs(ada, 'POST', '/api/histories', { name: 'Finished study' });
  await sendAs(ada, 'POST', `/api/histories/${archived.id}/archive`);
  const fileSource = await sendAs(ada, 'POST', '/api/file_source_instances', {
    ...{ name: 'Sequencer runs', template_id: 'folder', template_version: 0 },
    ...{ variables: { project: 'runs' }, secrets: {} },
  });
  const libraryDataset = await sendAs(grace, 'POST', `/api/folders/${administered.folders}/contents`, {
    from_hda_id: administered.datasets,
  });
  const content = { category: 'message', subject: 'Maintenance on Friday', message: 'Jobs will wait.' };
  await sendAs(grace, 'POST', '/api/notifications', {
    recipients: { user_ids: [user.account], group_ids: [], role_ids: [] },
    notification: { source: 'admin', variant: 'info', category: 'message', content },
  });
  // An active broadcast would cover every page.
  const broadcast = administered['notifications/broadcast'];
  await sendAs(grace, 'PUT', `/api/notifications/broadcast/${broadcast}`, {
    publication_time: '2999-01-01T00:00:00',
    expiration_time: '2999-02-01T00:00:00',
  });

  const usagePath = '/api/users/current/objectstore_usage';
  const [storage] = await ada.api<{ object_store_id: string }[]>(usagePath, { headers: { referer: url } });

  const items = {
    ...published,
    user: user.account,
    privateHistory: owned.histories,
    table: owned.datasets,
    list: owned.dataset_collections,
    job: owned.jobs,
    ranWorkflow: owned.workflows,
    invocation: owned.invocations,
    toolLanding: owned.tool_landings,
    workflowLanding: owned.workflow_landings,
    failed: await createFailedDataset(ada, owned.histories as string, owned.datasets as string),
    sheet: await createSampleSheet(ada, owned.histories as string, owned.datasets as string),
    report: (await ada.paste(owned.histories as string, REPORT, { name: 'report', ext: 'tool_markdown' })).id,
    notebook: (await sendAs(ada, 'POST', '/api/pages', { ...NOTEBOOK, history_id: history })).id,
    storage: storage?.object_store_id,
    fileSource: fileSource.uuid,
    customTool: await createCustomTool(ada),
    role: administered.roles,
    group: administered.groups,
    quota: administered.quotas,
    library: administered.libraries,
    folder: administered.folders,
    libraryDataset: libraryDataset.id,
    broadcast,
  };
  return { url, items: items as WalkItems };
}

async function signIn(url: string, name: string): Promise<SimulatedUser> {
  const user = new SimulatedUser(url);
  await user.signIn(name, getTestPassword(name));
  return user;
}

/** Writes two versions of a file source template, so that an instance of the first can be upgraded. */
function writeFolderTemplates(scratch: string): string {
  mkdirSync(join(scratch, 'projects', 'runs'), { recursive: true });
  const template = {
    id: 'folder',
    name: 'Project folder',
    description: 'A folder on the file server.',
    variables: { project: { type: 'path_component', label: 'Name of the project' } },
    configuration: { type: 'posix', root: `${join(scratch, 'projects')}/{{ variables.project }}` },
  };
  return writeTemplates(scratch, template, { ...template, version: 1 });
}

async function createFailedDataset(user: SimulatedUser, history: string, table: string): Promise<string> {
  const { outputs } = await user.runTool(history, 'Filter1', { input: { src: 'hda', id: table }, cond: 'c1 ==' });
  return (await user.waitForDataset(outputs[0]?.id as string)).id;
}

async function createSampleSheet(user: SimulatedUser, history: string, table: string): Promise<string> {
  const sheet = await sendAs(user, 'POST', '/api/dataset_collections', {
    ...{ history_id: history, name: 'Samples', collection_type: 'sample_sheet' },
    element_identifiers: [{ name: 'liver', src: 'hda', id: table }],
    column_definitions: [{ name: 'condition', type: 'string', optional: false }],
    rows: { liver: ['fasting'] },
  });
  return sheet.id;
}

async function createCustomTool(user: SimulatedUser): Promise<string> {
  const representation = {
    ...{ class: 'GalaxyUserTool', id: 'greeting', name: 'Greeting', version: '0.1' },
    ...{ container: 'busybox', shell_command: 'echo hello', inputs: [], outputs: [] },
  };
  return (await sendAs(user, 'POST', '/api/unprivileged_tools', { src: 'representation', representation })).uuid;
}
