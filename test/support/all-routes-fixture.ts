/**
 * Fixture for tests that cover all API routes: a node whose users own one resource of every kind, with whose ids path
 * parameters are filled. Resources that can be listed are discovered; `RESOURCE_FACTORIES` creates the others.
 */

import { Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import type { Endpoint } from './galaxy-endpoints.js';
import { listServedEndpoints } from './galaxy-endpoints.js';
import {
  eventually,
  promoteTestUser,
  type StandaloneTestNode,
  type StandaloneTestNodeOptions,
  signUpTestUser,
  startStandaloneTestNode,
} from './stand-alone.js';

export interface RawApiRequest {
  method: string;
  /** The request path, including any query string. */
  path: string;
  headers?: Record<string, string>;
  /** The request body. A Buffer is sent as is, anything else as JSON. */
  body?: unknown;
}

export interface RawApiResponse {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
  /** The parsed body, or undefined if it is not JSON. */
  json: unknown;
}

export interface ApiFixtureUser {
  name: string;
  account: string;
  /** Ids of the user's resources, keyed by the path segment that precedes the id. */
  things: Map<string, string>;
  ask(request: RawApiRequest): Promise<RawApiResponse>;
  get<T>(path: string): Promise<T>;
  send<T>(method: string, path: string, body: unknown): Promise<T>;
}

const agent = new Agent({ keepAlive: true, maxSockets: 16 });
const RESPONSE_MS_MAX = 60_000;

export async function sendRawApiRequest(
  url: string,
  { method, path, headers = {}, body }: RawApiRequest,
): Promise<RawApiResponse> {
  const bytes = body === undefined || Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body));
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const request = httpRequest(
      {
        ...{ agent, hostname, port, method, signal: AbortSignal.timeout(RESPONSE_MS_MAX) },
        // Encode spaces and non-ASCII characters, so that callers can put raw names in paths.
        path: path.replace(/[^!-~]/gu, encodeURIComponent),
        headers: {
          ...(bytes ? { 'content-length': String(bytes.length), 'content-type': 'application/json' } : {}),
          ...headers,
        },
      },
      (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.once('error', reject);
        response.once('end', () => {
          const text = Buffer.concat(chunks).toString('utf8');
          resolve({ status: response.statusCode ?? 0, headers: response.headers, text, json: parsed(text) });
        });
      },
    );
    request.once('error', reject);
    request.end(bytes);
  });
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** The node's own routes, which are not part of Galaxy's API. */
const NODE_ONLY_PATHS = ['/api/node/status', '/api/node/datasets', '/api/node/datasets/:id', '/galaxy-node/enter'];

export interface AllRoutesFixture extends StandaloneTestNode {
  served: readonly Endpoint[];
  newPerson(name: string, options?: { admin?: boolean }): Promise<ApiFixtureUser>;
}

export async function startAllRoutesFixture(options: StandaloneTestNodeOptions): Promise<AllRoutesFixture> {
  const node = await startStandaloneTestNode(options);
  // The event stream's response does not end. events.test.ts checks it.
  const finite = listServedEndpoints().filter(({ path }) => path !== '/api/events/stream');
  const served = [...finite, ...NODE_ONLY_PATHS.map((path) => ({ method: 'GET', path }))];
  const newPerson: AllRoutesFixture['newPerson'] = (name, rights) =>
    createApiFixtureUser({ ...options, url: node.url }, name, rights);
  return { ...node, served, newPerson };
}

/** Signs up a user at a running node, and creates one resource of every kind with default permissions. */
export async function createApiFixtureUser(
  { url, folder }: { url: string; folder: string },
  name: string,
  { admin = false } = {},
): Promise<ApiFixtureUser> {
  const { visitor } = await signUpTestUser(url, name);
  const { id: account } = await visitor.whoAmI();
  const key = await visitor.api<string>(`/api/users/${account}/api_key`, { method: 'POST', headers: { origin: url } });
  if (admin) await promoteTestUser(folder, name);
  const person = createClient(url, name, account, key);
  await createResources(person, listServedEndpoints(), admin);
  return person;
}

function createClient(url: string, name: string, account: string, key: string): ApiFixtureUser {
  const send: ApiFixtureUser['send'] = async <T>(method: string, path: string, body: unknown) => {
    const response = await person.ask({ method, path, body });
    if (response.status >= 400) throw new Error(`${method} ${path}: ${response.status} ${response.text.slice(0, 500)}`);
    return response.json as T;
  };
  const person: ApiFixtureUser = {
    name,
    account,
    things: new Map([
      ['users', account],
      ['user', account],
    ]),
    ask: (request) => sendRawApiRequest(url, { ...request, headers: { 'x-api-key': key, ...request.headers } }),
    get: (path) => send('GET', path, undefined),
    send,
  };
  return person;
}

interface ResourceFactory {
  endpoint: string;
  /** The path segment that precedes the resource's id. Undefined if the id is found by listing. */
  thing?: string;
  admin?: boolean;
  body: (person: ApiFixtureUser) => unknown;
}

/** Requests that create each kind of resource, if the node serves the endpoint. Later ones may use earlier results. */
const RESOURCE_FACTORIES: readonly ResourceFactory[] = [
  {
    endpoint: 'POST /api/pages',
    thing: 'pages',
    body: ({ name }) => ({ title: `page of ${name}`, slug: `page-${name}`, content: '', content_format: 'markdown' }),
  },
  {
    endpoint: 'POST /api/visualizations',
    thing: 'visualizations',
    body: ({ name }) => ({ title: `picture of ${name}`, slug: `picture-${name}`, type: 'igv', config: {} }),
  },
  {
    endpoint: 'POST /api/roles',
    thing: 'roles',
    admin: true,
    body: ({ name, account }) => ({ name: `role of ${name}`, description: 'a role', user_ids: [account] }),
  },
  {
    endpoint: 'POST /api/groups',
    thing: 'groups',
    admin: true,
    body: ({ name, account, things }) => ({
      name: `group of ${name}`,
      user_ids: [account],
      role_ids: [things.get('roles')],
    }),
  },
  {
    endpoint: 'POST /api/quotas',
    thing: 'quotas',
    admin: true,
    body: ({ name }) => ({ name: `quota of ${name}`, description: 'a quota', amount: '9 GB', operation: '=' }),
  },
  {
    endpoint: 'POST /api/libraries',
    thing: 'libraries',
    admin: true,
    body: ({ name }) => ({ name: `library of ${name}`, description: 'a library' }),
  },
  {
    endpoint: 'POST /api/workflows',
    thing: 'workflows',
    body: ({ name }) => ({ workflow: workflowOf(name) }),
  },
  {
    endpoint: 'POST /api/workflows/{workflow_id}/invocations',
    thing: 'invocations',
    body: ({ things }) => ({
      history_id: things.get('histories'),
      inputs: { 0: { src: 'hda', id: things.get('datasets') } },
      inputs_by: 'step_index',
    }),
  },
  {
    endpoint: 'PUT /api/datasets/{dataset_id}/hash',
    thing: 'tasks',
    body: () => ({ hash_function: 'MD5' }),
  },
  {
    endpoint: 'POST /api/notifications/broadcast',
    thing: 'notifications/broadcast',
    admin: true,
    body: ({ name }) => ({
      source: name,
      variant: 'info',
      content: { category: 'broadcast', subject: `news of ${name}`, message: 'Nothing has happened.' },
    }),
  },
  {
    endpoint: 'POST /api/notifications',
    admin: true,
    body: ({ name, account }) => ({
      recipients: { user_ids: [account], group_ids: [], role_ids: [] },
      notification: {
        source: name,
        variant: 'info',
        category: 'message',
        content: { category: 'message', subject: `word for ${name}`, message: 'Nothing has happened.' },
      },
    }),
  },
];

function workflowOf(name: string): object {
  const step = { annotation: '', position: { left: 0, top: 0 }, workflow_outputs: [] };
  return {
    a_galaxy_workflow: 'true',
    name: `workflow of ${name}`,
    tags: ['a-tag'],
    steps: {
      0: { ...step, id: 0, type: 'data_input', label: 'table', tool_state: '{}', input_connections: {} },
      1: {
        ...{ ...step, id: 1, type: 'tool', tool_id: 'cat1', tool_state: '{}' },
        input_connections: { input1: { id: 0, output_name: 'output' } },
      },
    },
  };
}

async function createResources(person: ApiFixtureUser, served: readonly Endpoint[], isAdmin: boolean): Promise<void> {
  const { name, things } = person;
  type Created = { id: string };
  const history = (await person.send<Created>('POST', '/api/histories', { name: `history of ${name}` })).id;
  const paste = async (text: string, more: object) => {
    const element = { src: 'pasted', paste_content: text, dbkey: 'hg38', ext: 'auto', ...more };
    const { outputs } = await person.send<{ outputs: Created[] }>('POST', '/api/tools/fetch', {
      history_id: history,
      targets: [{ destination: { type: 'hdas' }, elements: [element] }],
    });
    return (outputs[0] as Created).id;
  };
  const dataset = await paste(`chr1\t1\t9\t${name}\nchr2\t3\t7\t${name}\n`, { name: `table of ${name}` });
  const other = await paste(`text of ${name}\n`, { name: `text of ${name}` });
  const collection = await person.send<Created>('POST', '/api/dataset_collections', {
    type: 'dataset_collection',
    collection_type: 'list',
    name: `list of ${name}`,
    history_id: history,
    element_identifiers: [dataset, other].map((id) => ({ name: id, src: 'hda', id })),
  });
  const { jobs } = await person.send<{ jobs: Created[] }>('POST', '/api/tools', {
    history_id: history,
    tool_id: 'cat1',
    inputs: { input1: { src: 'hda', id: dataset } },
  });
  const job = (jobs[0] as Created).id;
  await eventually(`the job of ${name} finishes`, async () =>
    ['ok', 'error'].includes((await person.get<{ state: string }>(`/api/jobs/${job}`)).state),
  );
  await person.send('PUT', `/api/datasets/${dataset}`, { tags: ['a-tag'] });
  await person.send('PUT', `/api/histories/${history}`, { tags: ['a-tag'] });
  const gone = (await person.send<Created>('POST', '/api/histories', { name: `old history of ${name}` })).id;
  await person.send('DELETE', `/api/histories/${gone}`, {});
  const { elements } = await person.get<{ elements: Created[] }>(`/api/dataset_collections/${collection.id}`);
  for (const [part, id] of [
    ['histories', history],
    ['histories/deleted', gone],
    ['datasets', dataset],
    ['contents', dataset],
    ['dataset_collections', collection.id],
    ['dataset_collection_element', (elements[0] as Created).id],
    ['jobs', job],
    ['objects', `hda-${dataset}`],
    ['drs_download', `hda-${dataset}`],
  ] as const) {
    things.set(part, id);
  }
  const isServed = (endpoint: string) => served.some(({ method, path }) => `${method} ${path}` === endpoint);
  for (const { endpoint, thing, admin = false, body } of RESOURCE_FACTORIES) {
    if (!isServed(endpoint) || (admin && !isAdmin)) continue;
    const [method, path] = endpoint.split(' ') as [string, string];
    const filled = path.replace(/\{(\w+)_id\}/g, (_, kind: string) => things.get(`${kind}s`) as string);
    const created = await person.send<Created | [Created] | { notification: Created }>(method, filled, body(person));
    const one = Array.isArray(created) ? created[0] : 'notification' in created ? created.notification : created;
    if (thing !== undefined) things.set(thing, one.id);
  }
  const workflow = { workflow_id: things.get('workflows'), workflow_target_type: 'stored_workflow' };
  for (const [part, left] of Object.entries({ tool_landings: { tool_id: 'cat1' }, workflow_landings: workflow })) {
    const { uuid } = await person.send<{ uuid: string }>('POST', `/api/${part}`, left);
    await person.send('POST', `/api/${part}/${uuid}/claim`, {});
    things.set(part, uuid);
  }
  const invocation = things.get('invocations');
  if (invocation !== undefined) {
    // Tests compare the user's data before and after a request, so no job may still be running.
    await eventually("the user's jobs have finished", async () => {
      const { states } = await person.get<{ states: { ok?: number } }>(`/api/invocations/${invocation}/jobs_summary`);
      const open = await person.get<unknown[]>(
        `/api/jobs?history_id=${history}&state=new&state=upload&state=queued&state=running`,
      );
      return states.ok === 1 && open.length === 0;
    });
    const { steps } = await person.get<{ steps: Created[] }>(`/api/invocations/${invocation}`);
    things.set('steps', (steps[1] as Created).id);
  }
  const library = things.get('libraries');
  if (library === undefined) return;
  const { root_folder_id: root } = await person.get<{ root_folder_id: string }>(`/api/libraries/${library}`);
  things.set('folders', root);
}

/** Values for path parameters that are not ids of a user's resources, keyed by the preceding path segment. */
const FIXED_PATH_VALUES: Record<string, string> = {
  datatypes: 'txt',
  genomes: 'hg38',
  tool_panels: 'default',
  'plugins/visualizations': 'igv',
  plugins: 'igv',
  usage: 'default',
  theme: 'blue',
  favorites: 'tools',
  converted: 'bam',
  raw: 'none.txt',
  display: 'none.txt',
  archive: 'all.zip',
  access: '1',
  tools: 'cat1',
  tours: 'the-page',
  tags: 'a-tag',
  samples: 'a-sample',
  licenses: 'MIT',
  decode: '0123456789abcdef',
  encode: '0123456789abcdef',
};

export interface PathWithResourceIds {
  path: string;
  /** The user's resource ids that appear in the path. */
  ids: string[];
}

/** Fills an endpoint's path parameters with the user's resource ids. Returns undefined if one has no value. */
export async function fillPathParameters(
  person: ApiFixtureUser,
  { path }: Endpoint,
): Promise<PathWithResourceIds | undefined> {
  const ids: string[] = [];
  const filled: string[] = [];
  for (const part of path.replace('{type}s', 'datasets').split('/')) {
    if (!/[{:*]/.test(part)) {
      filled.push(part);
      continue;
    }
    const before = filled.findLast((one) => !ids.includes(one)) as string;
    const thing = getResourceKind(before, filled);
    const closer = filled.slice(-2).join('/');
    const word = FIXED_PATH_VALUES[closer] ?? FIXED_PATH_VALUES[thing];
    const id =
      word === undefined
        ? (person.things.get(closer) ?? person.things.get(thing) ?? (await getFirstListedId(person, filled)))
        : undefined;
    if (id !== undefined) ids.push(id);
    const value = id ?? word;
    if (value === undefined) return undefined;
    filled.push(value);
  }
  return { path: filled.join('/'), ids };
}

/** Returns the resource kind that a path segment denotes. Galaxy has several names for some kinds. */
function getResourceKind(before: string, above: readonly string[]): string {
  if (before === 'contents' && above.includes('dataset_collections')) return 'dataset_collections';
  if (before === 'usage' && above.includes('workflows')) return 'invocations';
  return before;
}

/** Requests a list endpoint and returns the id of its first item. */
async function getFirstListedId(person: ApiFixtureUser, above: readonly string[]): Promise<string | undefined> {
  const { json } = await person.ask({ method: 'GET', path: above.join('/') });
  const first: unknown = Array.isArray(json) ? json[0] : undefined;
  if (typeof first !== 'object' || first === null) return undefined;
  const { id, uuid, name } = first as { id?: unknown; uuid?: unknown; name?: unknown };
  const found = id ?? uuid ?? name;
  return typeof found === 'string' ? found : undefined;
}
