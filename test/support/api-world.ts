/**
 * A node with people on it who have one of everything, for tests that go over all routes: what stands for an id in a
 * path is filled in with an id of theirs. A resource that can be listed needs no line here; of one that a user must make
 * first, `MAKERS` says how, and it is made as soon as a node serves it.
 */
import { Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import type { Endpoint } from './galaxy-endpoints.js';
import { servedEndpoints } from './galaxy-endpoints.js';
import { runProgramToExit } from './processes.js';
import { eventually, newVisitor, type StandAlone, type StandAloneOptions, startStandAlone } from './stand-alone.js';

export interface Asked {
  method: string;
  /** As it goes over the wire. */
  path: string;
  headers?: Record<string, string>;
  /** Sent as JSON, unless it is bytes. */
  body?: unknown;
}

export interface Answered {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
  /** Undefined when it is no JSON. */
  json: unknown;
}

export interface Person {
  name: string;
  account: string;
  /** What her ids stand for: the part of a path before an id, and the id. */
  things: Map<string, string>;
  ask(asked: Asked): Promise<Answered>;
  get<T>(path: string): Promise<T>;
  send<T>(method: string, path: string, body: unknown): Promise<T>;
}

const agent = new Agent({ keepAlive: true, maxSockets: 16 });
const ANSWER_MS_MAX = 60_000;

export async function ask(url: string, { method, path, headers = {}, body }: Asked): Promise<Answered> {
  const bytes = body === undefined || Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body));
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const request = httpRequest(
      {
        ...{ agent, hostname, port, method, signal: AbortSignal.timeout(ANSWER_MS_MAX) },
        // Names of things may stand in it as they are.
        path: path.replace(/[^!-~]/gu, encodeURIComponent),
        headers: {
          ...(bytes ? { 'content-length': String(bytes.length), 'content-type': 'application/json' } : {}),
          ...headers,
        },
      },
      (answer) => {
        const chunks: Buffer[] = [];
        answer.on('data', (chunk: Buffer) => chunks.push(chunk));
        answer.once('error', reject);
        answer.once('end', () => {
          const text = Buffer.concat(chunks).toString('utf8');
          resolve({ status: answer.statusCode ?? 0, headers: answer.headers, text, json: parsed(text) });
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

/** What a running node has besides: these are no endpoints of Galaxy. */
const OWN = ['/api/node/status', '/api/node/datasets', '/api/node/datasets/:id', '/galaxy-node/enter'];

export interface ApiWorld extends StandAlone {
  served: readonly Endpoint[];
  newPerson(name: string, options?: { admin?: boolean }): Promise<Person>;
}

export async function openApiWorld(options: StandAloneOptions): Promise<ApiWorld> {
  const node = await startStandAlone(options);
  const served = [...servedEndpoints(), ...OWN.map((path) => ({ method: 'GET', path }))];
  const newPerson: ApiWorld['newPerson'] = (name, rights) => personAt({ ...options, url: node.url }, name, rights);
  return { ...node, served, newPerson };
}

/** Signs a user up at a running node, and gives her one of everything, with default permissions. */
export async function personAt(
  { url, folder }: { url: string; folder: string },
  name: string,
  { admin = false } = {},
): Promise<Person> {
  const { visitor } = await newVisitor(url, name);
  const { id: account } = await visitor.whoAmI();
  const key = await visitor.api<string>(`/api/users/${account}/api_key`, { method: 'POST', headers: { origin: url } });
  if (admin) {
    const args = ['--admin', '--email', `${name}@example.org`, '--password-stdin', '--data', folder];
    const { code, stderr } = await runProgramToExit('galaxy-node', ['user', 'create', ...args], {
      input: 'unused here\n',
    });
    if (code !== 0) throw new Error(stderr);
  }
  const person = personOf(url, name, account, key);
  await makeThings(person, servedEndpoints(), admin);
  return person;
}

function personOf(url: string, name: string, account: string, key: string): Person {
  const send: Person['send'] = async <T>(method: string, path: string, body: unknown) => {
    const answer = await person.ask({ method, path, body });
    if (answer.status >= 400) throw new Error(`${method} ${path}: ${answer.status} ${answer.text.slice(0, 500)}`);
    return answer.json as T;
  };
  const person: Person = {
    name,
    account,
    things: new Map([
      ['users', account],
      ['user', account],
    ]),
    ask: (asked) => ask(url, { ...asked, headers: { 'x-api-key': key, ...asked.headers } }),
    get: (path) => send('GET', path, undefined),
    send,
  };
  return person;
}

interface Maker {
  endpoint: string;
  /** The part of a path before its id; undefined when a list tells the id. */
  thing?: string;
  admin?: boolean;
  body: (person: Person) => unknown;
}

/** What a person makes where the node serves it; later ones may use what earlier ones made. */
const MAKERS: readonly Maker[] = [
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

async function makeThings(person: Person, served: readonly Endpoint[], isAdmin: boolean): Promise<void> {
  const { name, things } = person;
  type Made = { id: string };
  const history = (await person.send<Made>('POST', '/api/histories', { name: `history of ${name}` })).id;
  const paste = async (text: string, more: object) => {
    const element = { src: 'pasted', paste_content: text, dbkey: 'hg38', ext: 'auto', ...more };
    const { outputs } = await person.send<{ outputs: Made[] }>('POST', '/api/tools/fetch', {
      history_id: history,
      targets: [{ destination: { type: 'hdas' }, elements: [element] }],
    });
    return (outputs[0] as Made).id;
  };
  const dataset = await paste(`chr1\t1\t9\t${name}\nchr2\t3\t7\t${name}\n`, { name: `table of ${name}` });
  const other = await paste(`text of ${name}\n`, { name: `text of ${name}` });
  const collection = await person.send<Made>('POST', '/api/dataset_collections', {
    type: 'dataset_collection',
    collection_type: 'list',
    name: `list of ${name}`,
    history_id: history,
    element_identifiers: [dataset, other].map((id) => ({ name: id, src: 'hda', id })),
  });
  const { jobs } = await person.send<{ jobs: Made[] }>('POST', '/api/tools', {
    history_id: history,
    tool_id: 'cat1',
    inputs: { input1: { src: 'hda', id: dataset } },
  });
  const job = (jobs[0] as Made).id;
  await eventually(`the job of ${name} ends`, async () =>
    ['ok', 'error'].includes((await person.get<{ state: string }>(`/api/jobs/${job}`)).state),
  );
  await person.send('PUT', `/api/datasets/${dataset}`, { tags: ['a-tag'] });
  await person.send('PUT', `/api/histories/${history}`, { tags: ['a-tag'] });
  const gone = (await person.send<Made>('POST', '/api/histories', { name: `old history of ${name}` })).id;
  await person.send('DELETE', `/api/histories/${gone}`, {});
  const { elements } = await person.get<{ elements: Made[] }>(`/api/dataset_collections/${collection.id}`);
  for (const [part, id] of [
    ['histories', history],
    ['histories/deleted', gone],
    ['datasets', dataset],
    ['contents', dataset],
    ['dataset_collections', collection.id],
    ['dataset_collection_element', (elements[0] as Made).id],
    ['jobs', job],
    ['objects', `hda-${dataset}`],
    ['drs_download', `hda-${dataset}`],
  ] as const) {
    things.set(part, id);
  }
  const isServed = (endpoint: string) => served.some(({ method, path }) => `${method} ${path}` === endpoint);
  for (const { endpoint, thing, admin = false, body } of MAKERS) {
    if (!isServed(endpoint) || (admin && !isAdmin)) continue;
    const [method, path] = endpoint.split(' ') as [string, string];
    const filled = path.replace(/\{(\w+)_id\}/g, (_, kind: string) => things.get(`${kind}s`) as string);
    const made = await person.send<Made | [Made] | { notification: Made }>(method, filled, body(person));
    const one = Array.isArray(made) ? made[0] : 'notification' in made ? made.notification : made;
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
    // Tests compare what she has before and after a request, so nothing of hers may be under way.
    await eventually('her jobs have ended', async () => {
      const { states } = await person.get<{ states: { ok?: number } }>(`/api/invocations/${invocation}/jobs_summary`);
      const open = await person.get<unknown[]>(
        `/api/jobs?history_id=${history}&state=new&state=upload&state=queued&state=running`,
      );
      return states.ok === 1 && open.length === 0;
    });
    const { steps } = await person.get<{ steps: Made[] }>(`/api/invocations/${invocation}`);
    things.set('steps', (steps[1] as Made).id);
  }
  const library = things.get('libraries');
  if (library === undefined) return;
  const { root_folder_id: root } = await person.get<{ root_folder_id: string }>(`/api/libraries/${library}`);
  things.set('folders', root);
}

/** What is no id of somebody's, by the part of the path before it. */
const WORDS: Record<string, string> = {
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
  archive: 'all.zip',
  access: '1',
  tools: 'cat1',
  tours: 'the-page',
  tags: 'a-tag',
  licenses: 'MIT',
  decode: '0123456789abcdef',
  encode: '0123456789abcdef',
};

export interface FilledPath {
  path: string;
  /** Parts of the path that hold an id of hers. */
  ids: string[];
}

/** The path with her ids in it; undefined when there is none for a part of it. */
export async function fill(person: Person, { path }: Endpoint): Promise<FilledPath | undefined> {
  const ids: string[] = [];
  const filled: string[] = [];
  for (const part of path.replace('{type}s', 'datasets').split('/')) {
    if (!/[{:*]/.test(part)) {
      filled.push(part);
      continue;
    }
    const before = filled.findLast((one) => !ids.includes(one)) as string;
    const thing = thingOf(before, filled);
    const closer = filled.slice(-2).join('/');
    const word = WORDS[closer] ?? WORDS[thing];
    const id =
      word === undefined
        ? (person.things.get(closer) ?? person.things.get(thing) ?? (await listed(person, filled)))
        : undefined;
    if (id !== undefined) ids.push(id);
    const value = id ?? word;
    if (value === undefined) return undefined;
    filled.push(value);
  }
  return { path: filled.join('/'), ids };
}

/** Galaxy calls some things by more than one name. */
function thingOf(before: string, above: readonly string[]): string {
  if (before === 'contents' && above.includes('dataset_collections')) return 'dataset_collections';
  if (before === 'usage' && above.includes('workflows')) return 'invocations';
  return before;
}

/** The first of a list that the node gives. */
async function listed(person: Person, above: readonly string[]): Promise<string | undefined> {
  const { json } = await person.ask({ method: 'GET', path: above.join('/') });
  const first: unknown = Array.isArray(json) ? json[0] : undefined;
  if (typeof first !== 'object' || first === null) return undefined;
  const { id, uuid, name } = first as { id?: unknown; uuid?: unknown; name?: unknown };
  const found = id ?? uuid ?? name;
  return typeof found === 'string' ? found : undefined;
}
