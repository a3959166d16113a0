/** XSS test fixture: writes a script marker into every user-editable text field, and lists the pages that show them. */
import { expect } from 'vitest';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { eventually } from './stand-alone.js';
import { buildTarArchive } from './tar.js';

/** The script that a marker tries to run. The test exposes `ran` in every frame. */
const call = (field: string) => `ran('${field}')`;
const scriptUrl = (field: string) => `javascript:${call(field)}`;

/** Returns the XSS marker for a field. It begins with plain text, so a test can see that a page shows the field. */
export function createXssMarker(field: string): string {
  return `M-${field}"'><img/src="data:,"/onerror="${call(field)}">`;
}

/** A fenced cell of Galaxy's Markdown. */
export function formatMarkdownCell(kind: string, content: string | object): string {
  return `\`\`\`${kind}\n${typeof content === 'string' ? content : JSON.stringify(content)}\n\`\`\`\n`;
}

const markdown = (field: string) =>
  `${createXssMarker(field)}\n\n[link](${scriptUrl(field)}) $\\href{${scriptUrl(field)}}{x}$\n`;

export type MarkedPageViewer = 'author' | 'administrator';

export interface MarkedPage {
  path: string;
  /** Selectors to click, one after the other. */
  clicks?: string[];
  /** The fields whose markers must appear before the page counts as visited. */
  shows: string[];
  /** The user who opens the page. The default is the administrator. */
  viewer?: MarkedPageViewer;
}

function send<T = { id: string }>(user: SimulatedUser, method: string, path: string, json: object = {}): Promise<T> {
  return user.api<T>(path, { method, json });
}

async function idOf(user: SimulatedUser): Promise<string> {
  return (await user.api<{ id: string }>('/api/users/current')).id;
}

/** Creates and publishes a page, and returns its URL path. */
export async function publishPage(
  user: SimulatedUser,
  slug: string,
  content: string,
  format = 'markdown',
): Promise<string> {
  const texts = { title: createXssMarker('pageTitle'), annotation: createXssMarker('pageAnnotation') };
  const { id } = await send(user, 'POST', '/api/pages', { ...texts, slug, content, content_format: format });
  await send(user, 'PUT', `/api/pages/${id}/publish`);
  return `/published/page?id=${id}`;
}

/** Imports a history archive with markers, which is the only way for a user to set a dataset's blurb. */
async function importHistory(user: SimulatedUser): Promise<{ history: string; dataset: string }> {
  const attributes = {
    hid: 1,
    extension: 'txt',
    file_name: 'datasets/one.txt',
    name: createXssMarker('datasetName'),
    blurb: createXssMarker('blurb'),
    info: createXssMarker('info'),
    peek: createXssMarker('peek'),
    annotation: createXssMarker('datasetAnnotation'),
    metadata: { dbkey: createXssMarker('dbkey') },
  };
  const archive = buildTarArchive([
    { path: 'history_attrs.txt', text: JSON.stringify({ name: 'archive' }) },
    {
      path: 'datasets_attrs.txt',
      text: JSON.stringify([attributes, { ...attributes, hid: 2, extension: createXssMarker('extension') }]),
    },
    { path: attributes.file_name, text: `${attributes.peek}\n${createXssMarker('content')}` },
  ]);
  const head = '--x\r\ncontent-disposition: form-data; name="archive_file"; filename="a.tar"\r\n\r\n';
  await user.api('/api/histories', {
    method: 'POST',
    headers: { 'content-type': 'multipart/form-data; boundary=x' },
    body: Buffer.concat([Buffer.from(head), archive, Buffer.from('\r\n--x--\r\n')]),
  });
  return eventually('the archive is imported', async () => {
    const histories = await user.api<{ id: string; name: string }[]>('/api/histories');
    const history = histories.find(({ name }) => name.includes('archive'))?.id;
    const [dataset] = history ? await user.contents(history) : [];
    return dataset && { history: dataset.history_id, dataset: dataset.id };
  });
}

function markedWorkflow(toolVersion?: string): object {
  const step = (id: number, type: string, name: string, state: object) => ({
    id,
    type,
    label: createXssMarker(`${name}Label`),
    annotation: createXssMarker(`${name}Annotation`),
    tool_state: JSON.stringify(state),
    position: { left: 250 * id, top: 0 },
  });
  const comment = (id: number, type: string, data: object) => {
    return { id, type, data, color: 'none', position: [250 * id, 300], size: [200, 100] };
  };
  return {
    a_galaxy_workflow: 'true',
    'format-version': '0.1',
    name: createXssMarker('workflowName'),
    annotation: createXssMarker('workflowAnnotation'),
    tags: [createXssMarker('workflowTag').replace('data:,', '')],
    readme: markdown('readme'),
    help: markdown('help'),
    license: createXssMarker('license'),
    logo_url: scriptUrl('logo'),
    creator: [{ class: 'Person', name: createXssMarker('creator'), url: scriptUrl('creatorUrl') }],
    report: { markdown: markdown('report') + formatMarkdownCell('galaxy', 'invocation_inputs()') },
    comments: [
      comment(0, 'text', { text: createXssMarker('textComment'), size: 1 }),
      comment(1, 'markdown', { text: markdown('markdownComment') }),
      comment(2, 'frame', { title: createXssMarker('frameComment') }),
    ],
    steps: {
      0: step(0, 'data_input', 'input', {}),
      1: step(1, 'parameter_input', 'parameter', { parameter_type: 'text', default: createXssMarker('default') }),
      2: {
        ...step(2, 'tool', 'step', {}),
        tool_id: 'cat1',
        tool_version: toolVersion,
        input_connections: { input1: { id: 0, output_name: 'output' } },
        workflow_outputs: [{ output_name: 'out_file1', label: createXssMarker('outputLabel') }],
      },
    },
  };
}

async function markWorkflow(user: SimulatedUser, history: string, dataset: string): Promise<MarkedPage[]> {
  const { id } = await send(user, 'POST', '/api/workflows', { workflow: markedWorkflow() });
  await send(user, 'PUT', `/api/workflows/${id}/publish`);
  // The editor reports a tool version that is not installed.
  const outdated = await send(user, 'POST', '/api/workflows', {
    workflow: markedWorkflow(createXssMarker('toolVersion')),
  });
  const inputs = { 0: { src: 'hda', id: dataset }, 1: createXssMarker('value') };
  const run = await send(user, 'POST', `/api/workflows/${id}/invocations`, { history_id: history, inputs });
  const page = await publishPage(user, 'workflow', formatMarkdownCell('galaxy', `workflow_display(workflow_id=${id})`));
  return [
    { path: '/workflows/list_published', shows: ['workflowName', 'workflowAnnotation'] },
    { path: `/published/workflow?id=${id}`, shows: ['creator', 'textComment', 'markdownComment', 'frameComment'] },
    { path: `/workflows/run?id=${id}`, shows: ['inputLabel', 'parameterAnnotation'] },
    { path: page, shows: ['workflowName'] },
    { path: `/workflows/invocations/${run.id}`, shows: ['stepLabel'] },
    { path: `/workflows/invocations/${run.id}/inputs`, shows: ['value'] },
    { path: `/workflows/invocations/report?id=${run.id}`, shows: ['report'] },
    { path: '/workflows/invocations', shows: ['workflowName', 'historyName'], viewer: 'author' },
    { path: `/workflows/edit?id=${outdated.id}`, shows: ['stepLabel', 'outputLabel', 'toolVersion'], viewer: 'author' },
  ];
}

async function markHistory(user: SimulatedUser, history: string, dataset: string): Promise<MarkedPage[]> {
  const tags = [createXssMarker('tag').replace('data:,', '')];
  const texts = { name: createXssMarker('historyName'), annotation: createXssMarker('historyAnnotation'), tags };
  await send(user, 'PUT', `/api/histories/${history}`, { ...texts, published: true });
  await send(user, 'PUT', `/api/histories/${history}/contents/${dataset}`, { tags });
  const collection = await send(user, 'POST', '/api/dataset_collections', {
    history_id: history,
    collection_type: 'list',
    name: createXssMarker('collectionName'),
    element_identifiers: [{ name: createXssMarker('element'), src: 'hda', id: dataset }],
  });
  const { jobs } = await user.runTool(history, 'Grep1', {
    input: { src: 'hda', id: dataset },
    pattern: createXssMarker('parameter'),
  });
  const [, ofUnknownType] = await user.contents(history);
  const directives = [
    `history_dataset_type(history_dataset_id=${ofUnknownType?.id})`,
    ...['name', 'info', 'peek', 'type', 'display'].map(
      (part) => `history_dataset_${part}(history_dataset_id=${dataset})`,
    ),
    `history_dataset_collection_display(history_dataset_collection_id=${collection.id})`,
    `history_link(history_id=${history})`,
  ];
  const page = await publishPage(
    user,
    'data',
    markdown('pageText') + directives.map((one) => formatMarkdownCell('galaxy', one)).join(''),
  );
  const title = (hid: number) => `#center .content-item[data-hid="${hid}"] .content-title`;
  return [
    { path: '/histories/list_published', shows: ['historyName', 'historyAnnotation'] },
    { path: '/histories/list_shared', shows: ['historyName', 'historyAnnotation'] },
    { path: page, shows: ['pageText', 'datasetName', 'blurb', 'peek', 'element'] },
    { path: `/histories/view?id=${history}`, clicks: [title(1)], shows: ['collectionName', 'info', 'peek'] },
    // An archive's unknown datatype is named in the Info.
    { path: `/histories/view?id=${history}`, clicks: [title(2)], shows: ['extension'] },
    { path: `/jobs/${jobs[0]?.id}/view`, shows: ['parameter'] },
    { path: `/datasets/${dataset}/details`, shows: ['datasetName', 'dbkey'] },
    { path: `/histories/sharing?id=${history}`, shows: ['historyName'], viewer: 'author' },
    { path: '/histories/view_multiple', shows: ['historyName'], viewer: 'author' },
    { path: '/datasets/list', shows: ['datasetName'], viewer: 'author' },
    { path: '/storage/histories', shows: ['historyName'], viewer: 'author' },
  ];
}

async function markLibrary(user: SimulatedUser, admin: SimulatedUser, dataset: string): Promise<MarkedPage[]> {
  const texts = {
    name: createXssMarker('library'),
    description: createXssMarker('description'),
    synopsis: createXssMarker('synopsis'),
  };
  const { root_folder_id: root } = await send<{ root_folder_id: string }>(admin, 'POST', '/api/libraries', texts);
  const roles = [await idOf(user)];
  const permissions = { action: 'set_permissions', 'add_ids[]': roles, 'modify_ids[]': roles };
  await send(admin, 'POST', `/api/folders/${root}/permissions`, permissions);
  await send(user, 'POST', `/api/folders/${root}`, {
    name: createXssMarker('folder'),
    description: createXssMarker('folderText'),
  });
  const copy = { from_hda_id: dataset, ldda_message: createXssMarker('message') };
  const { id } = await send(user, 'POST', `/api/folders/${root}/contents`, copy);
  return [
    { path: '/libraries', shows: ['library', 'description', 'synopsis'] },
    { path: `/libraries/folders/${root}`, shows: ['folderText', 'datasetName'] },
    { path: `/libraries/folders/${root}/dataset/${id}`, shows: ['blurb', 'peek'] },
  ];
}

async function markOthers(user: SimulatedUser): Promise<MarkedPage[]> {
  const chart = {
    type: 'plotly',
    title: createXssMarker('chartTitle'),
    annotation: createXssMarker('chartAnnotation'),
    config: {},
  };
  const { id } = await send(user, 'POST', '/api/visualizations', { ...chart, dbkey: createXssMarker('chartBuild') });
  await send(user, 'PUT', `/api/visualizations/${id}/publish`);
  const representation = {
    class: 'GalaxyUserTool',
    id: 'marked',
    version: '1',
    name: createXssMarker('toolName'),
    description: createXssMarker('toolDescription'),
    help: { format: 'markdown', content: markdown('toolHelp') },
    container: 'busybox',
    shell_command: 'true',
    inputs: [{ name: 'text', type: 'text', label: createXssMarker('fieldLabel'), help: createXssMarker('fieldHelp') }],
    outputs: [],
  };
  const tool = await send<{ uuid: string }>(user, 'POST', '/api/unprivileged_tools', {
    src: 'representation',
    representation,
  });
  return [
    { path: '/visualizations/list_published', shows: ['chartTitle'] },
    {
      path: await publishPage(user, 'html', `<p>${createXssMarker('pageHtml')}</p>`, 'html'),
      shows: ['pageTitle', 'pageHtml'],
    },
    { path: '/pages/list_published', shows: ['pageTitle'] },
    { path: `/?tool_uuid=${tool.uuid}`, shows: ['toolName', 'fieldHelp', 'toolHelp'], viewer: 'author' },
  ];
}

async function markSampleSheet(user: SimulatedUser, history: string, dataset: string): Promise<MarkedPage[]> {
  // The API rejects markup in the name of a column.
  const column = { name: 'dose', description: createXssMarker('columnText'), type: 'string', optional: false };
  const { id } = await send(user, 'POST', '/api/dataset_collections', {
    history_id: history,
    collection_type: 'sample_sheet',
    name: createXssMarker('sheetName'),
    element_identifiers: [{ name: createXssMarker('sample'), src: 'hda', id: dataset }],
    column_definitions: [column],
    rows: { [createXssMarker('sample')]: [createXssMarker('cell')] },
  });
  return [{ path: `/collection/${id}/sheet`, shows: ['sample', 'cell'] }];
}

async function markCustomBuild(user: SimulatedUser): Promise<MarkedPage[]> {
  const path = `/api/users/${await idOf(user)}/custom_builds/${encodeURIComponent(createXssMarker('buildKey'))}`;
  // The API accepts no markup in the name of a chromosome.
  const json = { name: createXssMarker('buildName'), 'len|type': 'text', 'len|value': 'chr1\t10' };
  expect((await user.fetch(path, { method: 'PUT', json })).status).toBe(204);
  return [{ path: '/custom_builds', shows: ['buildName', 'buildKey'], viewer: 'author' }];
}

async function markNotifications(admin: SimulatedUser): Promise<MarkedPage[]> {
  const recipients = { user_ids: [await idOf(admin)] };
  const common = { source: createXssMarker('source'), variant: 'info' };
  const content = { subject: createXssMarker('subject'), message: markdown('notification') };
  await send(admin, 'POST', '/api/notifications', {
    recipients,
    notification: { ...common, category: 'message', content },
  });
  await send(admin, 'POST', '/api/notifications/broadcast', {
    ...common,
    // A broadcast that is already published would cover every other page.
    publication_time: '2999-01-01T00:00:00',
    content: {
      subject: createXssMarker('broadcastSubject'),
      message: markdown('broadcastText'),
      action_links: [{ action_name: createXssMarker('action'), link: 'https://example.org/' }],
    },
  });
  return [
    { path: '/user/notifications', shows: ['subject', 'notification'] },
    { path: '/admin/notifications', shows: ['broadcastSubject', 'broadcastText', 'action'] },
  ];
}

async function markAdministration(admin: SimulatedUser): Promise<MarkedPage[]> {
  await send(admin, 'POST', '/api/roles', { name: createXssMarker('role'), description: createXssMarker('roleText') });
  await send(admin, 'POST', '/api/groups', { name: createXssMarker('group') });
  const quota = { name: createXssMarker('quotaName'), description: createXssMarker('quotaText'), amount: '1 GB' };
  await send(admin, 'POST', '/api/quotas', quota);
  return [
    { path: '/admin/roles', shows: ['roleText'] },
    { path: '/admin/groups', shows: ['group'] },
    { path: '/admin/quotas', shows: ['quotaName', 'quotaText'] },
  ];
}

/**
 * Writes markers into all text fields and returns the pages to visit. `admin` writes only the fields that `author`
 * cannot.
 */
export async function writeXssMarkers(author: SimulatedUser, admin: SimulatedUser): Promise<MarkedPage[]> {
  const { history, dataset } = await importHistory(author);
  await send(author, 'PUT', `/api/histories/${history}/share_with_users`, { user_ids: [await idOf(admin)] });
  return [
    ...(await markHistory(author, history, dataset)),
    ...(await markSampleSheet(author, history, dataset)),
    ...(await markLibrary(author, admin, dataset)),
    ...(await markCustomBuild(author)),
    ...(await markNotifications(admin)),
    ...(await markAdministration(admin)),
    ...(await markOthers(author)),
    ...(await markWorkflow(author, history, dataset)),
  ];
}
