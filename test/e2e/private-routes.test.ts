/**
 * Walks the route table of a running node with the ids of a user who kept the default permissions. A route with a path
 * parameter fails until `fill` has an id for it, or it is listed below with a reason.
 */

import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { BenchRandom } from '../bench/tools/seeded.js';
import {
  type ApiFixtureUser,
  createApiFixtureUser,
  fillPathParameters,
  type RawApiRequest,
  sendRawApiRequest,
} from '../support/all-routes-fixture.js';
import { type Endpoint, findRoutesForEndpoint, listGalaxyEndpoints } from '../support/galaxy-endpoints.js';
import { createGalaxyRequestGenerator } from '../support/galaxy-requests.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { describeRoutes } from '../support/releases/interface.js';
import { findReportAddress, IN_FRAME, writeReportTools } from '../support/report-tool.js';
import { writeFolderTemplate } from '../support/source-templates.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

/** Path prefixes whose parameters identify nothing that belongs to a user. */
const NO_USER_IDS: Record<string, string[]> = {
  'the node’s own catalogues': [
    ...['container_resolvers', 'datatypes', 'dynamic_tools', 'genomes', 'licenses', 'plugins', 'tool_data'],
    ...['tool_panels', 'tool_shed_repositories', 'tools', 'tours', 'notifications/broadcast'],
  ].map((name) => `/api/${name}/`),
  'files of the web client': ['/static/', '/plugins/visualizations/'],
  'the manual': ['/galaxy-node/help/'],
  'conversions of any id': ['/api/configuration/'],
  'an archive format': ['/api/libraries/datasets/download/'],
  'a provider’s name': ['/authnz/'],
};
/** These routes call outside registries, which a test must not reach. */
const OUTSIDE = /^\/api\/(trs_|tool_shed$)/;
/** This response never ends, so it cannot be searched. events.test.ts checks whose changes it names. */
const EVENT_STREAM = '/api/events/stream';
/**
 * Matches the marker text in all of Ada's private objects. Excludes the broadcast ("news") and the role name, which are
 * public.
 */
const PRIVATE_TEXT = /(?<!news|role) of ada|for ada|ada@example|(\t|\\t|>)ada\b/;

type Client = Pick<ApiFixtureUser, 'name' | 'ask'>;
type Created = { id: string };

const scratch = scratchFolder('private-routes-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: [
    '--set',
    CHEAP_HASHING_SETTING,
    '--set',
    `uploads.fileSourceTemplates=${writeFolderTemplate(scratch.path)}`,
    '--set',
    `tools.folders=["${writeReportTools(`${scratch.path}/tools`, ['report'])}"]`,
  ],
});
const forms = createGalaxyRequestGenerator();
const nameOf = ({ method, path }: Endpoint) => `${method} ${path}`;
const nodeOf = (id: string) => ({ url: network.node(id).ready.url, folder: network.node(id).folder });
const anonymous: Client = { name: 'a visitor', ask: (request) => sendRawApiRequest(nodeOf('north').url, request) };
const routes: (Endpoint & { filled: string; ids: string[]; documented: Endpoint | undefined })[] = [];
let ada: ApiFixtureUser;
let sameNode: ApiFixtureUser;
let otherNode: ApiFixtureUser;
const ownerId = (thing: string) => ada.things.get(thing) as string;

beforeAll(async () => {
  await network.startCoordinator();
  for (const [index, name] of ['north', 'south'].entries()) {
    await network.startNode(name, { name, at: '59,17', address: getLoopbackAddress(1, 161 + index) });
    await network.join(name);
  }
  // Make Ada an administrator, so that the account can own every kind of record.
  ada = await createApiFixtureUser(nodeOf('north'), 'ada', { admin: true });
  await createUncommonObjects();
  sameNode = await createApiFixtureUser(nodeOf('north'), 'bob');
  otherNode = await createApiFixtureUser(nodeOf('south'), 'cleo');
  for (const [subject, methods] of Object.entries(await describeRoutes(packageRoot()))) {
    const [program, path = ''] = subject.split(' ');
    if (program !== 'galaxy-node' || OUTSIDE.test(path) || path === EVENT_STREAM) continue;
    for (const method of methods.filter((one) => one !== 'OPTIONS')) {
      const route = { method, path };
      const { path: filled = path.replace(/:id|\*/g, 'x'), ids = [] } = (await fillPathParameters(ada, route)) ?? {};
      const like = { method: method === 'HEAD' ? 'GET' : method, path };
      const documented = listGalaxyEndpoints().find(
        (one) => one.method === like.method && findRoutesForEndpoint(one, [like]).length > 0,
      );
      routes.push({ ...route, filled, ids, documented });
    }
  }
  // Wait for the second node to learn of Ada's account, because a 404 before that would prove nothing.
  await eventually('the other node knows her dataset', async () => {
    return (await otherNode.ask({ method: 'GET', path: `/api/datasets/${ownerId('datasets')}` })).status !== 404;
  });
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function createUncommonObjects(): Promise<void> {
  const post = <T = Created>(path: string, body: object = {}) => ada.send<T>('POST', `/api/${path}`, body);
  await post(`libraries/${ownerId('libraries')}/permissions`, {
    action: 'set_permissions',
    'access_ids[]': [ownerId('roles')],
  });
  const inLibrary = await post(`folders/${ownerId('folders')}/contents`, { from_hda_id: ownerId('datasets') });
  const run = {
    tool_id: 'cat1',
    history_id: ownerId('histories'),
    inputs: { input1: { src: 'hda', id: ownerId('datasets') } },
  };
  const representation = {
    class: 'GalaxyUserTool',
    id: 'own-tool',
    name: 'tool of ada',
    version: '1',
    container: 'busybox',
    shell_command: 'true',
    inputs: [],
    outputs: [],
  };
  const headers = { 'tus-resumable': '1.0.0', 'upload-length': '9' };
  const upload = await ada.ask({ method: 'POST', path: '/api/upload/resumable_upload', headers });
  const build = { name: 'build of ada', 'len|type': 'text', 'len|value': 'chr1 9' };
  await ada.send('PUT', `/api/users/${ada.account}/custom_builds/own`, build);
  for (const kind of ['histories', 'workflows'])
    await ada.send('PUT', `/api/${kind}/${ownerId(kind)}/slug`, { new_slug: 'own' });
  const group = {
    name: 'token of ada',
    variables: [{ name: 'server', value: 'a' }],
    secrets: [{ name: 'username', value: 'b' }],
  };
  const credentials = await post('users/current/credentials', {
    ...{ source_type: 'tool', source_id: 'secret_tool', source_version: '1.0.0' },
    service_credential: { name: 'service1', version: 'v1', group },
  });
  const [service] = await ada.get<[Created]>('/api/users/current/credentials');
  const source = { name: 'source of ada', template_id: 'folder', template_version: 0, variables: {}, secrets: {} };
  const course = await post('courses', { name: 'course of ada', role: 'training', end: '2999-01-01' });
  const things = {
    file_source_instances: (await post<{ uuid: string }>('file_source_instances', source)).uuid,
    credentials: service.id,
    courses: course.id,
    keep: ownerId('histories'),
    // test/e2e/courses.test.ts opens a course's link with its real secret.
    join: course.id + '0'.repeat(32),
    [`${service.id}/groups`]: credentials.id,
    'libraries/datasets': inLibrary.id,
    [`${ownerId('libraries')}/contents`]: inLibrary.id,
    short_term_storage: (await post<{ task: Created }>(`histories/${ownerId('histories')}/prepare_store_download`)).task
      .id,
    tool_requests: (await post<{ tool_request_id: string }>('jobs', run)).tool_request_id,
    unprivileged_tools: (await post<{ uuid: string }>('unprivileged_tools', { representation })).uuid,
    resumable_upload: upload.headers.location?.split('/').at(-1) as string,
    'workflows/download': ownerId('workflows'),
    'users/deleted': ada.account,
    'quotas/deleted': ownerId('quotas'),
    custom_builds: 'own',
    // An interactive tool needs a container. test/e2e/interactive.test.ts checks a running one.
    entry_points: ownerId('jobs'),
    interactivetool: `ep/${ownerId('jobs')}/0/`,
    // test/e2e/sharing.test.ts checks the links for viewers with real tokens, and a test below those of reports.
    display_application: ownerId('datasets'),
    display_applications: ownerId('datasets'),
    display_data: ada.account,
    // test/e2e/sharing.test.ts opens a run's link with its real secret.
    link: '0'.repeat(32),
    u: 'ada',
    h: 'own',
    w: 'own',
    p: 'page-ada',
    v: 'picture-ada',
  };
  for (const [thing, id] of Object.entries(things)) ada.things.set(thing, id);
}

/** Returns the id of Ada's object that suits a query or body field. Generic id fields get the id of `thing`. */
function idFor(field: string, thing: string): string {
  const named = ['user', 'job', 'workflow', 'invocation', 'folder'].find((kind) => field.startsWith(kind));
  if (!/^(id|ids|content|.*_ids?)$/.test(field)) return 'text';
  if (named) return ownerId(`${named}s`);
  if (/collection|hdca/.test(field)) return ownerId('dataset_collections');
  return ownerId(/history_id/.test(field) ? 'histories' : /dataset|hda/.test(field) ? 'datasets' : thing);
}

function requestFor({ method, filled, documented }: (typeof routes)[number]): RawApiRequest {
  const query = (documented ? forms.queryOf(documented, 'needed') : []).map(
    (one) => `${one}=${idFor(one, 'datasets')}`,
  );
  const body = documented && forms.bodyOf(documented, new BenchRandom(1), (field) => idFor(field, 'datasets'));
  const isUpload = filled.includes('resumable_upload/');
  const tus = { 'tus-resumable': '1.0.0', 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' };
  return {
    method,
    path: `${filled}?${query.join('&')}`,
    headers: isUpload ? tus : {},
    body:
      method === 'GET' || method === 'HEAD'
        ? undefined
        : /^\/api\/folders\/.*contents$/.test(filled)
          ? { from_hda_id: ownerId('datasets') }
          : (body ?? {}),
  };
}

/** Returns requests for every GET route, with Ada's ids in the path or, if the path takes none, in the query. */
function buildReadRequests(): RawApiRequest[] {
  const fields = ['history_id', 'dataset_id', 'job_id', 'user_id', 'workflow_id', 'invocation_id', 'folder_ids'];
  const things = ['histories', 'datasets', 'jobs', 'workflows', 'pages', 'visualizations', 'users'];
  const queries = [
    '',
    'all=true&show_published=true&show_shared=true&view=detailed',
    `ld_ids=${ownerId('libraries/datasets')}`,
    ...fields.map((field) => `${field}=${idFor(field, 'datasets')}`),
    ...things.map((thing) => `id=${ownerId(thing)}`),
  ];
  const tools = ['/api/tools/cat1/build', '/api/libraries/datasets/download/zip'].map((filled) => ({
    filled,
    ids: [],
  }));
  return [...routes.filter(({ method }) => method === 'GET'), ...tools].flatMap(({ filled, ids }) =>
    (ids.length > 0 ? ['full=true&follow=true'] : queries).map((query) => ({
      method: 'GET',
      path: `${filled}?${query}`,
    })),
  );
}

async function findLeaks(client: Client, requests: readonly RawApiRequest[], secret = PRIVATE_TEXT): Promise<string[]> {
  const found: string[] = [];
  const queue = requests.values();
  const work = async () => {
    for (const request of queue) {
      const { text, headers } = await client.ask(request);
      const [leaked] = secret.exec(`${headers['content-disposition']} ${text}`) ?? [];
      if (leaked) found.push(`${client.name} got "${leaked}" from ${nameOf(request)}`);
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  return found;
}

it('every route with a path parameter is covered', () => {
  const exempt = Object.values(NO_USER_IDS).flat();
  const uncovered = routes.filter(({ path, ids }) => /[:*]/.test(path) && ids.length === 0);
  expect(uncovered.filter(({ path }) => !exempt.some((prefix) => path.startsWith(prefix))).map(nameOf)).toEqual([]);
  expect(exempt.filter((prefix) => !routes.some(({ path }) => path.startsWith(prefix)))).toEqual([]);
});

it('the same requests do return the private text to its owner', async () => {
  const requests = routes.filter(({ method, ids }) => method === 'GET' && ids.length > 0).map(requestFor);
  expect((await findLeaks(ada, requests)).length).toBeGreaterThan(60);
});

it("the owner's ids in a path are denied to users of the same and of another node, and to anonymous users", async () => {
  const exempt = Object.values(NO_USER_IDS).flat();
  const withIds = routes
    .filter(({ path, ids }) => ids.length > 0 && !exempt.some((one) => path.startsWith(one)))
    // Every user may choose among the node's roles, as in Galaxy.
    .filter((route) => !/^(GET|HEAD) \/api\/roles\/:id$/.test(nameOf(route)));
  const failures: string[] = [];
  for (const route of withIds) {
    for (const client of [sameNode, otherNode, anonymous]) {
      const { status, text } = await client.ask(requestFor(route));
      // As in Galaxy, a task that a node does not know is pending.
      const isRefused =
        status === 403 || status === 404 || (route.path.startsWith('/api/tasks/') && /^$|PENDING/.test(text));
      if (!isRefused || PRIVATE_TEXT.test(text))
        failures.push(`${client.name}: ${nameOf(route)}: ${status} ${text.slice(0, 120)}`);
    }
  }
  expect(failures).toEqual([]);
  expect(withIds.length).toBeGreaterThan(300);
});

it("the owner's ids in a body copy nothing into another account, and in a query reveal nothing", async () => {
  const [hda, hdca] = [ownerId('datasets'), ownerId('dataset_collections')];
  const references = Object.entries({
    hda,
    hdca,
    ldda: ownerId('libraries/datasets'),
    dce: ownerId('dataset_collection_element'),
  });
  for (const person of [sameNode, otherNode]) {
    const history_id = person.things.get('histories');
    const bodies = [
      {
        history_id: ownerId('histories'),
        shared_workflow_id: ownerId('workflows'),
        invocation_id: ownerId('invocations'),
      },
      ...references
        .map(([src, id]) => ({
          history_id,
          name: 'taken',
          source: src,
          content: id,
          type: src === 'hdca' ? 'dataset_collection' : 'dataset',
          source_content: [{ id, type: src === 'hdca' ? 'dataset_collection' : 'dataset' }],
          target_history_ids: [history_id],
          collection_type: 'list',
          element_identifiers: [{ name: 'a', src, id }],
          tool_id: 'cat1',
          inputs_by: 'step_index',
        }))
        .flatMap((body) =>
          ['input1', '0'].map((name) => ({ ...body, inputs: { [name]: body.element_identifiers[0] } })),
        ),
    ];
    const requests: RawApiRequest[] = [];
    // Skip the POST routes that would replace the caller's API key or archive the history.
    for (const route of routes.filter(({ method, path }) => method === 'POST' && !/\/users\/|archive$/.test(path))) {
      const path = (await fillPathParameters(person, route))?.path ?? route.filled;
      for (const body of [requestFor(route).body, ...bodies]) requests.push({ method: 'POST', path, body });
    }
    expect(await findLeaks(person, requests)).toEqual([]);
    expect(await person.get<Created[]>('/api/datasets')).not.toEqual([]);
  }
  for (const client of [sameNode, otherNode, anonymous])
    expect(await findLeaks(client, buildReadRequests())).toEqual([]);
});

it('sharing a result reveals nothing of the history that it came from', async () => {
  const { id: history } = await ada.send<Created>('POST', '/api/histories', { name: 'public' });
  const { outputs, jobs } = await ada.send<{ outputs: [Created]; jobs: [Created] }>('POST', '/api/tools', {
    history_id: history,
    tool_id: 'cat1',
    inputs: { input1: { src: 'hda', id: ownerId('datasets') } },
  });
  const contents = `/api/histories/${history}/contents`;
  const copy = await ada.send<Created>('POST', contents, { source: 'hda', content: ownerId('datasets') });
  await ada.send('PUT', `${contents}/${copy.id}`, { name: 'renamed' });
  await ada.send('PUT', `/api/histories/${history}/publish`, {});
  const inPublic = buildReadRequests().filter(({ path }) =>
    [ownerId('histories'), ownerId('jobs'), ownerId('datasets')].some((id) => path.includes(`/${id}`)),
  );
  for (const dataset of [ownerId('datasets'), outputs[0].id, copy.id]) {
    const requests = inPublic.map(({ method, path }) => ({
      method,
      path: path
        .replace(ownerId('histories'), history)
        .replace(ownerId('jobs'), jobs[0].id)
        .replace(ownerId('datasets'), dataset),
    }));
    // As in Galaxy, the name of the uploaded file is an attribute of the shared copy itself.
    expect(await findLeaks(sameNode, requests, /(?<!created_from_basename":"table) of ada|ada@example/)).toEqual([]);
  }
  expect(await sameNode.get(`/api/datasets/${copy.id}`)).toMatchObject({ name: 'renamed' });
});

it("a report's address reads only its own dataset, and only while its reader may", async () => {
  const openReport = async (name: string) => {
    const { visitor, history } = await signUpTestUser(nodeOf('north').url, name);
    const [output] = (await visitor.runTool(history, 'report', { text: `note of ${name}` })).outputs;
    const { id } = await visitor.waitForDataset(output?.id ?? '');
    const address = findReportAddress(await visitor.fetch(`/datasets/${id}/display`, { headers: IN_FRAME }));
    return { id, address, account: (await visitor.whoAmI()).id, token: address.split('/')[4] };
  };
  const [dora, emil] = [await openReport('dora'), await openReport('emil')];
  const read = (path: string, client = anonymous) => client.ask({ method: 'GET', path, headers: IN_FRAME });
  expect((await read(`${dora.address}note.txt`)).text).toBe('note of dora\n');

  const paths = [
    ...[dora, emil].map(({ account }) => `/display_data/${account}/${dora.id}/${emil.token}/note.txt`),
    `/display_data/${emil.account}/${emil.token}/galaxy_${dora.id}.html`,
    `${emil.address}galaxy_${dora.id}.html`,
    `${emil.address}..%2F..%2F${dora.id}%2Fnote.txt`,
    `/api/datasets/${dora.id}/extra_files/raw/note.txt?key=${emil.token}`,
    `/datasets/${dora.id}/display`,
    `/display_data/${dora.account}/${ownerId('datasets')}/${dora.token}/galaxy_${ownerId('datasets')}.html`,
  ];
  for (const client of [sameNode, otherNode, anonymous]) {
    for (const [index, path] of paths.entries()) {
      const { status, text } = await read(path, client);
      // A node that may not proxy for the address's account says that the account is elsewhere.
      const rejections = [401, 403, 404, ...(client === otherNode ? [410] : [])];
      expect(rejections, `${client.name}, path ${index}: ${status} ${text}`).toContain(status);
    }
  }

  await ada.send('DELETE', `/api/users/${dora.account}`, {});
  await runJsonCommand('galaxy-node', ['user', 'erase', 'emil', '--yes', '--data', nodeOf('north').folder]);
  for (const { address } of [dora, emil]) expect([403, 404, 410]).toContain((await read(`${address}note.txt`)).status);
});

it('a restriction reaches a library copy at another node', async () => {
  const original = otherNode.things.get('datasets');
  const permit = (action: string) => otherNode.send('PUT', `/api/datasets/${original}/permissions`, { action });
  const library = await ada.send<{ root_folder_id: string }>('POST', '/api/libraries', { name: 'open' });
  const copy = await ada.send<Created>('POST', `/api/folders/${library.root_folder_id}/contents`, {
    from_hda_id: original,
  });
  const status = async () => (await sameNode.ask({ method: 'GET', path: `/api/datasets/${copy.id}` })).status;
  // An earlier test made the source history private by calling every POST route, and the copy inherited that.
  await ada.send('POST', `/api/libraries/datasets/${copy.id}/permissions`, { action: 'remove_restrictions' });
  await permit('remove_restrictions');
  expect(await status()).toBe(200);
  await permit('make_private');
  expect(await status()).toBe(403);
});

it('nothing of a purged user is served, not even to an administrator', async () => {
  const root = await createApiFixtureUser(nodeOf('north'), 'root', { admin: true });
  for (const kind of ['histories', 'pages', 'workflows', 'visualizations']) {
    await ada.send('PUT', `/api/${kind}/${ownerId(kind)}/publish`, {});
  }
  await ada.send('PATCH', `/api/libraries/datasets/${ownerId('libraries/datasets')}`, { name: 'kept' });
  const pageStatus = async () =>
    (await otherNode.ask({ method: 'GET', path: `/api/pages/${ownerId('pages')}` })).status;
  await eventually('the other node serves her page', async () => (await pageStatus()) === 200);
  await root.send('DELETE', `/api/users/${ada.account}`, {});
  await root.send('DELETE', `/api/users/${ada.account}`, { purge: true });
  await eventually('the other node knows of the purge', async () => (await pageStatus()) === 404);
  // Objects that Ada created as an administrator belong to the institution and are not purged.
  const personal =
    /(?<!news|library|role|group|quota|course|created_from_basename":"table) of ada|for ada|ada@example|(?<!"source":)"ada"/;
  for (const client of [root, otherNode, anonymous])
    expect(await findLeaks(client, buildReadRequests(), personal)).toEqual([]);
});
