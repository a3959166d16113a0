/**
 * A user creates many kinds of objects, the home node drains, and each object is then read and changed on another node.
 * The nodes have no public URLs, so every request goes through the gateway.
 */

import { createHash } from 'node:crypto';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { type GalaxyApiResponse, SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { waitForImport } from '../support/history-import.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, promoteTestUser, signUpTestUser } from '../support/stand-alone.js';

interface Named {
  id: string;
  name: string;
}

const SITE = getLoopbackAddress(1, 70);
const PLACES = {
  north: { name: 'North', at: '59,17', address: getLoopbackAddress(1, 71) },
  south: { name: 'South', at: '48,7', address: getLoopbackAddress(1, 72) },
} as const;
const TABLE = 'chr1\t10\t20\tgene\nchr2\t30\t40\tother\n';

const scratch = scratchFolder('galaxy-travel-');
let site: Server;
let network: DemoNetwork;
let ada: SimulatedUser;
let bob: SimulatedUser;
let history: string;
/** The user's original home node. */
let home: keyof typeof PLACES;
/** Number of accounts created on the original home node. */
let accounts: number;

const post = <T = Named>(path: string, json: object, method = 'POST') => ada.api<T>(path, { method, json });

/** Response fields that may differ between nodes: relative times, and the time at which a node applied a record. */
const VOLATILE = new Set(['create_time_pretty', 'update_time']);

/** Fields that only administrators receive, by path. Ada is an administrator of her original home node only. */
const ADMIN_FIELDS: [path: RegExp, fields: string[]][] = [
  [/^\/api\/datasets\/\w+$/, ['file_name']],
  [/^\/api\/jobs$/, ['command_line', 'external_id', 'handler', 'info', 'job_runner_name', 'session_id']],
];

const isIds = (value: unknown[]) => value.every((one) => typeof one === 'string' && /^[0-9a-f]{16}$/.test(one));

function normalise(value: unknown): unknown {
  // Sort lists of ids, whose order depends on when the node applied each record.
  if (Array.isArray(value)) return isIds(value) ? [...value].sort() : value.map(normalise);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([key]) => !VOLATILE.has(key))
      .map(([key, inner]) => [key, normalise(inner)]),
  );
}

/** Fetches each path and returns its status, content type and normalised content. */
async function read(visitor: SimulatedUser, paths: readonly string[]): Promise<Record<string, unknown>> {
  const seen: Record<string, unknown> = {};
  for (const path of paths) {
    const response = await visitor.fetch(path, path.startsWith('/api/') ? {} : { headers: { accept: 'text/html' } });
    expect(response.status, `${path}: ${response.body.toString('utf8').slice(0, 300)}`).toBe(200);
    seen[path] = [response.status, response.headers['content-type'], contentOf(response)];
  }
  return seen;
}

function contentOf({ headers, body, url }: GalaxyApiResponse): unknown {
  const type = String(headers['content-type']);
  const text = body.toString('utf8');
  if (type.startsWith('application/json')) {
    const adminFields = ADMIN_FIELDS.find(([path]) => path.test(new URL(url).pathname))?.[1];
    return normalise(JSON.parse(text, (key, value) => (adminFields?.includes(key) ? undefined : value)));
  }
  // Compare only the path of the web client's page, because its HTML contains the node's name.
  if (text.includes('<div id="app">')) return new URL(url).pathname;
  if (type.startsWith('text/')) return text;
  // Compare archives by length, because they contain their creation time.
  return type.includes('zip') ? body.length : createHash('sha256').update(body).digest('hex');
}

async function fetched(target: object): Promise<{ outputs: Named[]; output_collections: Named[] }> {
  return post('/api/tools/fetch', { history_id: history, targets: [target] });
}

async function allDone(of = history): Promise<void> {
  await eventually('everything in the history is done', async () => {
    const items = await ada.contents(of);
    const bad = items.find(({ state }) => state === 'error');
    if (bad !== undefined) throw new Error(`${bad.name} failed`);
    return items.every((item) => ['ok', 'empty', undefined].includes(item.state));
  });
}

interface Scenario {
  /** Creates the scenario's objects and returns the paths at which they can be read. */
  make(): Promise<string[]>;
  /** Modifies one of the scenario's objects on the new home node. */
  change(): Promise<void>;
}

let table: string;
let pairs: string;
let flat: string;
let picture: string;
let page: string;
let library: { id: string; root_folder_id: string };
let inLibrary: string;

const SCENARIOS: Record<string, Scenario> = {
  'data by URL, from a folder of the server, in collections and from another site': {
    async make() {
      const url = `http://${SITE}:${(site.address() as AddressInfo).port}`;
      const { outputs } = await fetched({
        destination: { type: 'hdas' },
        elements: [
          { src: 'url', url: `${url}/genes.bed`, name: 'genes', ext: 'bed' },
          { src: 'url', url: 'gxfiles://runs/reads.txt', name: 'reads' },
          { src: 'url', url: 'base64://QUNHVAo=', name: 'encoded' },
        ],
      });
      table = (outputs[0] as Named).id;
      const pasted = (name: string) => ({ src: 'pasted', paste_content: `${name}\n`, name });
      const created = await fetched({
        destination: { type: 'hdca' },
        collection_type: 'list:paired',
        name: 'samples',
        elements: ['a', 'b'].map((name) => ({ name, elements: [pasted('forward'), pasted('reverse')] })),
      });
      pairs = (created.output_collections[0] as Named).id;
      const away = await ada.fetch('/tool_runner/data_source_redirect?tool_id=genes', { redirects: 0 });
      const back = new URL(new URL(String(away.headers.location)).searchParams.get('GALAXY_URL') ?? '');
      expect(back.origin).toBe(network.networkUrl);
      const returned = await ada.fetch(`${back.pathname}${back.search}`, {
        method: 'POST',
        headers: { 'content-type': 'application/x-www-form-urlencoded', origin: url },
        body: Buffer.from(new URLSearchParams({ URL: `${url}/genes.bed`, what: 'chosen genes' }).toString()),
        redirects: 0,
      });
      expect(returned.status).toBe(303);
      await ada.fetch(String(returned.headers.location), { redirects: 0 });
      await allDone();
      const items = await ada.contents(history);
      expect(items.map(({ name }) => name)).toContain('chosen genes');
      const ids = items.filter((item) => item.extension !== undefined).map(({ id }) => id);
      return [
        `/api/histories/${history}/contents?v=dev`,
        `/api/dataset_collections/${pairs}`,
        `/api/dataset_collections/${pairs}/download`,
        ...ids.flatMap((id) => [`/api/datasets/${id}`, `/datasets/${id}/display`]),
      ];
    },
    async change() {
      await post(`/api/datasets/${table}`, { name: 'renamed' }, 'PUT');
      expect((await ada.dataset(table)).name).toBe('renamed');
    },
  },

  'a shared history': {
    async make() {
      await post(`/api/histories/${history}`, { name: 'For Bob' }, 'PUT');
      await post(`/api/histories/${history}/publish`, {}, 'PUT');
      await post(`/api/histories/${history}/share_with_users`, { user_ids: ['bob'] }, 'PUT');
      await post(`/api/datasets/${table}/permissions`, { action: 'make_private' }, 'PUT');
      return [
        `/api/histories/${history}/sharing`,
        `/api/datasets/${table}/permissions`,
        '/api/histories/published',
        '/u/ada/h/for-bob',
      ];
    },
    async change() {
      await eventually('Bob and a visitor see it', async () => {
        const shared = await bob.api<Named[]>('/api/histories/shared_with_me');
        const visited = await new SimulatedUser(network.networkUrl).fetch(`/api/histories/${history}/contents`);
        return shared.some(({ id }) => id === history) && visited.status === 200;
      });
      await post(`/api/histories/${history}/unpublish`, {}, 'PUT');
      // Unpublishing replaces the link, which is read again after the failback.
      await ada.fetch(`/api/histories/${history}/slug`, { method: 'PUT', json: { new_slug: 'for-bob' } });
    },
  },

  'a saved visualisation': {
    async make() {
      const config = { dataset_id: table, settings: { title: 'lengths' } };
      picture = (await post('/api/visualizations', { type: 'tabulator', title: 'Genes', config })).id;
      return [
        `/api/visualizations/${picture}`,
        '/api/visualizations',
        '/api/plugins',
        `/plugins/visualizations/tabulator/saved?id=${picture}`,
        `/plugins/visualizations/tabulator/show?dataset_id=${table}`,
      ];
    },
    async change() {
      await post(`/api/visualizations/${picture}`, { title: 'Genes again', config: { dataset_id: table } }, 'PUT');
      expect(await ada.api(`/api/visualizations/${picture}`)).toMatchObject({ title: 'Genes again' });
    },
  },

  'operations on collections': {
    async make() {
      const input = { values: [{ src: 'hdca', id: pairs }] };
      const created = await post<{ output_collections: Named[] }>('/api/tools', {
        history_id: history,
        tool_id: '__FLATTEN__',
        inputs: { input },
      });
      flat = (created.output_collections[0] as Named).id;
      await allDone();
      return [`/api/dataset_collections/${flat}`, `/api/dataset_collections/${flat}/download`];
    },
    async change() {
      const created = await post<{ outputs: Named[] }>('/api/tools', {
        history_id: history,
        tool_id: '__EXTRACT_DATASET__',
        inputs: { input: { values: [{ src: 'hdca', id: flat }] }, 'which|which_dataset': 'first' },
      });
      expect((await ada.waitForDataset((created.outputs[0] as Named).id)).state).toBe('ok');
    },
  },

  'a history as an archive': {
    async make() {
      const prepared = await post<{ storage_request_id: string }>(`/api/histories/${history}/prepare_store_download`, {
        model_store_format: 'tgz',
      });
      const archive = await ada.fetch(`/api/short_term_storage/${prepared.storage_request_id}`);
      expect(archive.status).toBe(200);
      const form = new FormData();
      form.set('archive_file', new Blob([new Uint8Array(archive.body)]), 'history.tgz');
      const sent = new Response(form);
      const imported = await ada.api<{ id: string; history_id: string }>('/api/histories', {
        method: 'POST',
        headers: { 'content-type': sent.headers.get('content-type') as string },
        body: Buffer.from(await sent.arrayBuffer()),
      });
      await waitForImport(ada, imported.id);
      await allDone(imported.history_id);
      return [
        `/api/short_term_storage/${prepared.storage_request_id}/ready`,
        `/api/histories/${imported.history_id}`,
        `/api/histories/${imported.history_id}/contents?v=dev`,
        `/api/histories/${imported.history_id}/contents/archive?dry_run=false`,
      ];
    },
    async change() {
      const copy = await post('/api/histories', { history_id: history, name: 'Copy' });
      expect((await ada.contents(copy.id)).length).toBeGreaterThan(0);
    },
  },

  'a library, a page, tags and a tool request': {
    async make() {
      library = await post('/api/libraries', { name: 'Genomes', description: 'of phages' });
      const folder = await post(`/api/folders/${library.root_folder_id}`, { name: 'Lambda' });
      inLibrary = (await post(`/api/folders/${folder.id}/contents`, { from_hda_id: table })).id;
      const content = `\`\`\`galaxy\nhistory_dataset_display(history_dataset_id=${table})\n\`\`\`\n<script>x</script>`;
      page = (await post('/api/pages', { title: 'Notes', slug: 'notes', content, content_format: 'markdown' })).id;
      await post(`/api/histories/${history}/tags/project`, { value: 'phages' });
      await post(`/api/histories/${history}`, { annotation: 'of May' }, 'PUT');
      const { tool_request_id: request } = await post<{ tool_request_id: string }>('/api/jobs', {
        history_id: history,
        tool_id: 'cat1',
        inputs: { input1: { src: 'hda', id: table } },
      });
      await allDone();
      return [
        '/api/libraries',
        `/api/libraries/${library.id}/contents`,
        `/api/folders/${folder.id}/contents`,
        `/api/libraries/datasets/${inLibrary}`,
        `/api/pages/${page}`,
        `/api/pages/${page}/revisions`,
        `/api/histories/${history}/tags`,
        `/api/histories/${history}`,
        `/api/tool_requests/${request}`,
        `/api/histories/${history}/tool_requests`,
        `/api/jobs?history_id=${history}`,
      ];
    },
    async change() {
      await post(`/api/pages/${page}`, { title: 'Notes', content: 'more', content_format: 'markdown' }, 'PUT');
      expect(await ada.api(`/api/pages/${page}`)).toMatchObject({ content: 'more' });
      await post(`/api/libraries/${library.id}`, { name: 'Old genomes' }, 'PATCH');
      const { id } = await post(`/api/folders/${library.root_folder_id}`, { name: 'T4' });
      await post(`/api/folders/${id}/contents`, { from_hda_id: table });
    },
  },
};

const paths: Record<string, string[]> = {};
const before: Record<string, Record<string, unknown>> = {};

beforeAll(async () => {
  site = createServer((_request, response) => {
    response.writeHead(200, { 'content-type': 'text/plain' }).end(TABLE);
  });
  await new Promise<void>((done) => site.listen(0, SITE, done));
  const [runs, tools] = [join(scratch.path, 'runs'), join(scratch.path, 'tools')];
  for (const folder of [runs, tools]) mkdirSync(folder);
  writeFileSync(join(runs, 'reads.txt'), 'from the sequencer\n');
  writeFileSync(
    join(tools, 'genes.xml'),
    `<tool id="genes" name="Genes" version="1" tool_type="data_source">
      <inputs action="http://${SITE}/"><param name="GALAXY_URL" type="baseurl" value="/tool_runner"/></inputs>
      <outputs><data name="output" format="bed" label="$what"/></outputs>
    </tool>`,
  );
  const settings = [
    CHEAP_HASHING_SETTING,
    `uploads.fileSources=${JSON.stringify([{ id: 'runs', label: 'Runs', folder: runs }])}`,
    `uploads.privateHosts=["${SITE}"]`,
    `tools.folders=["${tools}"]`,
    // 0.034 minutes is about two seconds.
    'network.quietMinutes=0.034',
  ];
  network = new DemoNetwork({
    folder: join(scratch.path, 'network'),
    logLevel: 'warn',
    port: 0,
    publicUrls: false,
    nodeArguments: settings.flatMap((one) => ['--set', one]),
  });
  await network.startCoordinator(['--set', 'liveness.wellMs=1000']);
  await Promise.all(Object.entries(PLACES).map(([id, place]) => network.startNode(id, place)));
  for (const id of Object.keys(PLACES)) await network.join(id);
  await eventually('both serve', async () => {
    const peers = await network.peers();
    return peers.length === 2 && peers.every(({ state, presence }) => state === 'serving' && presence === 'alive');
  });
  ({ visitor: ada, history } = await signUpTestUser(network.networkUrl, 'ada'));
  ({ visitor: bob } = await signUpTestUser(network.networkUrl, 'bob'));
  home = (await servedBy()) === PLACES.north.name ? 'north' : 'south';
  accounts = await countHomeAccounts();
  await promoteTestUser(network.folderOf(home), 'ada');
});

afterAll(async () => {
  await killAllPrograms();
  await new Promise((done) => site.close(done));
  scratch.remove();
});

async function servedBy(): Promise<string> {
  const { headers } = await ada.fetch('/api/users/current');
  return String(headers['x-galaxy-node']).replace(/ \(.*/, '');
}

async function countHomeAccounts(): Promise<number> {
  return (await network.peers()).find(({ name }) => name === PLACES[home].name)?.accounts ?? 0;
}

describe('through the network’s address', () => {
  it.each(Object.keys(SCENARIOS))('the user creates %s', async (name) => {
    paths[name] = await (SCENARIOS[name] as Scenario).make();
  });

  it('the home node drains, and no response during the drain is incomplete', async () => {
    for (const [name, where] of Object.entries(paths)) before[name] = await read(ada, where);
    let isDraining = true;
    const drained = sendControlCommand(network.folderOf(home), 'drain', {}).finally(() => {
      isDraining = false;
    });
    const whole = ['/api/pages', '/api/visualizations', '/api/libraries', `/api/histories/${history}/contents?v=dev`];
    const counts = await Promise.all(whole.map(async (path) => (await ada.api<unknown[]>(path)).length));
    const written: string[] = [];
    /** Whether the request succeeded. Any other response must be 503 with Retry-After. */
    const hasSucceeded = (response: GalaxyApiResponse) => {
      if (response.status === 200) return true;
      expect([response.status, response.headers['retry-after']]).toEqual([503, expect.any(String)]);
      return false;
    };
    while (isDraining) {
      for (const [index, path] of whole.entries()) {
        const response = await ada.fetch(path);
        if (hasSucceeded(response)) expect(response.json<unknown[]>(), path).toHaveLength(counts[index] as number);
      }
      const tag = `during-${written.length}`;
      if (hasSucceeded(await ada.fetch(`/api/histories/${history}/tags/${tag}`, { method: 'POST', json: {} }))) {
        written.push(tag);
      }
    }
    expect(await drained).toMatchObject({ safe: true });
    // Remove the drained node, so that all later reads must come from the other node.
    await network.node(home).program.killGroup();
    renameSync(network.folderOf(home), join(scratch.path, 'gone'));
    expect(await servedBy()).toBe(PLACES[home === 'north' ? 'south' : 'north'].name);
    const { tags } = await ada.api<{ tags: string[] }>(`/api/histories/${history}`);
    expect(tags).toEqual(['project:phages', ...written]);
    await post(`/api/histories/${history}`, { tags: ['project:phages'] }, 'PUT');
  });

  it.each(Object.keys(SCENARIOS))('the user finds %s on another node', async (name) => {
    expect(await read(ada, paths[name] ?? [])).toEqual(before[name]);
  });

  it.each(Object.keys(SCENARIOS))('the user continues with %s on the new node', async (name) => {
    await (SCENARIOS[name] as Scenario).change();
  });

  it('the account fails back once its original node has returned and the user is idle', async () => {
    await allDone();
    const beforeFailback = await read(ada, Object.values(paths).flat());
    renameSync(join(scratch.path, 'gone'), network.folderOf(home));
    await network.startNode(home, PLACES[home]);
    // Poll the coordinator, because requests as the user would keep the account from becoming idle.
    await eventually('all accounts have failed back', async () => (await countHomeAccounts()) === accounts);
    expect(await servedBy()).toBe(PLACES[home].name);
    expect(await read(ada, Object.values(paths).flat())).toEqual(beforeFailback);
  });
});
