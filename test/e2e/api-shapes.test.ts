/** What a node answers has the shape that Galaxy's own types say: for every endpoint that it serves and that they know. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Difference, differences, type RecordedAnswer } from '../support/answer-shapes.js';
import { type ApiWorld, fill, openApiWorld, type Person } from '../support/api-world.js';
import { type Endpoint, galaxyEndpoints } from '../support/galaxy-endpoints.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { passwordOf } from '../support/stand-alone.js';

/**
 * Differences that are right: what the compiler says, and why it stays so. An entry that is not needed any more fails the
 * test, so the list only gets shorter.
 */
const RIGHT: readonly { endpoint: string; message: string; why: string }[] = [
  {
    endpoint: 'GET /api/configuration/decode/{encoded_id}',
    message: "Type 'string' is not assignable to type 'number'.",
    why: 'an id of a node has no number behind it; BioBlend hands back what it gets',
  },
  {
    endpoint: 'GET /api/histories/{history_id}/exports',
    message: "Types of property 'job_id' are incompatible.",
    why: 'the default export is listed before anybody has requested it, and has no job until then',
  },
  {
    endpoint: 'GET /api/folders/{folder_id}/contents',
    message: "The types of 'metadata.full_path' are incompatible",
    why: 'each is a pair, which the compiler cannot see in what was recorded',
  },
  {
    endpoint: 'GET /api/configuration/tool_lineages',
    message: `Property '"id"' is incompatible with index signature.`,
    why: 'Galaxy, too, names the tool beside its lineage',
  },
];

/** GET requests that this node, with what the test makes on it, refuses rightly. */
const REFUSED: Record<string, string> = {
  'GET /api/datasets/{history_content_id}/metadata_file': 'a table has no such file',
  'GET /api/histories/{history_id}/contents/{history_content_id}/metadata_file': 'a table has no such file',
  'GET /api/datasets/{dataset_id}/converted/{ext}': 'no table becomes a BAM',
  'GET /api/datasets/{dataset_id}/extra_files/raw/{filename}': 'a table has no such file',
  'GET /ga4gh/drs/v1/objects/{object_id}/access/{access_id}': 'an object says its address itself',
  'GET /api/genomes/{id}': 'no genome is installed',
  'GET /api/genomes/{id}/indexes': 'no genome is installed',
  'GET /api/genomes/{id}/sequences': 'no genome is installed',
  'GET /api/invocations/{invocation_id}/report.pdf': 'no PDF is made',
  'GET /api/workflows/{workflow_id}/invocations/{invocation_id}/report.pdf': 'no PDF is made',
  'GET /api/workflows/{workflow_id}/usage/{invocation_id}/report.pdf': 'no PDF is made',
  'GET /api/libraries/{library_id}/contents/{id}': 'the library is empty',
  'GET /api/quotas/deleted/{id}': 'none was deleted',
  'GET /api/proxy': 'it needs a remote file and returns its bytes; links.test.ts covers it',
  'GET /api/remote_files': 'no folder is offered',
  'GET /api/short_term_storage/{storage_request_id}': 'nothing was prepared',
  'GET /api/short_term_storage/{storage_request_id}/ready': 'nothing was prepared',
  'GET /api/tool_shed_repositories/{id}': 'no repository is installed',
  'GET /api/tool_data/{table_name}/fields/{field_name}': 'the tables are empty',
  'GET /api/tool_data/{table_name}/fields/{field_name}/files/{file_name}': 'the tables are empty',
  'GET /api/tool_requests/{id}': 'nothing was requested',
  'GET /api/tools/{tool_id}/icon': 'the tool has none',
  'GET /api/tool_requests/{id}/state': 'nothing was requested',
};

interface Wish {
  /** Each is asked for. */
  queries?: readonly string[];
  headers?: Record<string, string>;
  body?: unknown;
}

const USER_TOOL = {
  class: 'GalaxyUserTool',
  id: 'shape-of-a-tool',
  name: 'Shape of a tool',
  version: '1',
  container: 'busybox',
  shell_command: 'echo 1 > out.txt',
  inputs: [],
  outputs: [{ name: 'out', type: 'data', format_source: null, format: 'txt', from_work_dir: 'out.txt' }],
};

/**
 * What is sent beyond the path. A request that is not here is made without a body; when a change is refused like that, it
 * is left out.
 */
function wishes({ things }: Person): Record<string, Wish> {
  const [history, dataset] = [things.get('histories'), things.get('datasets')];
  const items = [{ id: dataset, history_content_type: 'dataset' }];
  const identifiers = [{ name: 'one', src: 'hda', id: dataset }];
  const list = { collection_type: 'list', history_id: history, name: 'list', element_identifiers: identifiers };
  const column_definitions = [{ name: 'dose', type: 'int', optional: false }];
  const inBase64 = (text: string) => Buffer.from(text).toString('base64');
  const sheet = { collection_type: 'sample_sheet', column_definitions };
  const uploads = inBase64('URI,List Identifier\nhttps://example.org/1,one\n');
  const samples = inBase64('URI,Element identifier,dose,Genome\nhttps://example.org/1,one,5,hg38\n');
  const basic = Buffer.from(`ada@example.org:${passwordOf('ada')}`).toString('base64');
  return {
    'GET /api/authenticate/baseauth': { headers: { authorization: `Basic ${basic}` } },
    'GET /api/histories': { queries: ['', '?view=summary', '?view=detailed'] },
    'GET /api/histories/{history_id}/contents': { queries: ['', '?v=dev', '?v=dev&view=detailed'] },
    'GET /api/datasets': { queries: ['', '?view=detailed'] },
    'GET /api/datatypes': { queries: ['', '?extension_only=false'] },
    'GET /api/jobs': { queries: ['', '?view=admin_job_list', '?user_details=true'] },
    'GET /api/jobs/{job_id}': { queries: ['', '?full=true'] },
    'POST /api/dataset_collections': { body: list },
    'POST /api/dataset_collections/{hdca_id}/sample_sheet_workbook/parse': {
      body: { column_definitions, content: inBase64('Element Identifier,dose\n') },
    },
    'POST /api/dynamic_tools': { body: { representation: USER_TOOL } },
    'POST /api/histories': { body: { name: 'another' } },
    'POST /api/histories/{history_id}/contents': { body: { type: 'dataset', source: 'hda', content: dataset } },
    'POST /api/histories/{history_id}/contents/{type}s': { body: { source: 'hda', content: dataset } },
    'POST /api/jobs/search': {
      body: { tool_id: 'cat1', inputs: { input1: { src: 'hda', id: dataset } }, state: 'ok' },
    },
    'POST /api/sample_sheet_workbook/parse': { body: { ...sheet, content: samples } },
    'POST /api/tools/fetch/workbook/parse': { body: { content: uploads } },
    'POST /api/tools/fetch': {
      body: {
        history_id: history,
        targets: [{ destination: { type: 'hdas' }, elements: [{ src: 'pasted', paste_content: 'text', ext: 'txt' }] }],
      },
    },
    'POST /api/unprivileged_tools': { body: { src: 'representation', representation: USER_TOOL } },
    'POST /api/unprivileged_tools/build': { body: { src: 'representation', representation: USER_TOOL } },
    'POST /api/unprivileged_tools/runtime_model': { body: { src: 'representation', representation: USER_TOOL } },
    'POST /api/users': {
      body: { username: 'by-an-admin', email: 'by-an-admin@example.org', password: 'long enough' },
    },
    'PUT /api/histories/batch/delete': { body: { ids: [things.get('histories/deleted')] } },
    'PUT /api/histories/batch/undelete': { body: { ids: [things.get('histories/deleted')] } },
    'PUT /api/histories/{history_id}/contents/bulk': { body: { operation: 'hide', items } },
    'PUT /api/histories/{history_id}/slug': { body: { new_slug: 'a-slug' } },
    'PUT /api/users/{user_id}/favorites/{object_type}': { body: { object_id: 'cat1' } },
    'DELETE /api/datasets': { body: { datasets: [{ src: 'hda', id: dataset }] } },
  };
}

const METHODS = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'];
/** After these, others are refused. */
const ENDS = /\/archive$|^DELETE .*(\/api_key|users\/\{user_id\})$/;

const nameOf = ({ method, path }: Endpoint) => `${method} ${path}`;
const scratch = scratchFolder('answers-');
let world: ApiWorld;
let ada: Person;

beforeAll(async () => {
  world = await openApiWorld({
    folder: join(scratch.path, 'node'),
    listen: '127.0.3.21',
    more: ['--set', 'tools.userTools=everyone'],
  });
  ada = await world.newPerson('ada', { admin: true });
  const gone = await world.newPerson('gone');
  await ada.send('DELETE', `/api/users/${gone.account}`, {});
  ada.things.set('users/deleted', gone.account);
  const tool = await ada.send<{ uuid: string }>('POST', '/api/unprivileged_tools', {
    src: 'representation',
    representation: USER_TOOL,
  });
  ada.things.set('unprivileged_tools', tool.uuid);
  const added = await ada.send<{ id: string }>('POST', '/api/dynamic_tools', { representation: USER_TOOL });
  ada.things.set('dynamic_tools', added.id);
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** Reading first, then changes, and last what ends a thing: inner things before outer ones. */
function inOrder(endpoints: readonly Endpoint[]): Endpoint[] {
  const rank = (endpoint: Endpoint) => METHODS.indexOf(endpoint.method) + (ENDS.test(nameOf(endpoint)) ? 10 : 0);
  return [...endpoints].sort((a, b) => rank(a) - rank(b) || b.path.split('/').length - a.path.split('/').length);
}

it('every answer has the shape of Galaxy’s types', async () => {
  const typed = new Set(galaxyEndpoints().map(nameOf));
  const answers: RecordedAnswer[] = [];
  const refused = new Map<string, string>();
  const wished = wishes(ada);
  for (const endpoint of inOrder(world.served)) {
    const name = nameOf(endpoint);
    if (!typed.has(name) || !METHODS.includes(endpoint.method)) continue;
    const filled = await fill(ada, endpoint);
    const { queries = [''], headers = {}, body = {} } = wished[name] ?? {};
    for (const query of queries) {
      if (filled === undefined) {
        refused.set(name, 'there is no id for it: test/support/api-world.ts says how one is made');
        continue;
      }
      const asked = filled.path + query;
      const request = { method: endpoint.method, path: asked, headers };
      const answer = await ada.ask(endpoint.method === 'GET' ? request : { ...request, body });
      if (answer.status >= 400) refused.set(name, `${asked}: ${answer.status} ${answer.text.slice(0, 300)}`);
      else if (answer.json !== undefined) answers.push({ endpoint, asked, status: answer.status, body: answer.json });
    }
  }

  const isExpected = ([name]: [string, string]) => !name.startsWith('GET ') || REFUSED[name] !== undefined;
  expect([...refused].filter((one) => !isExpected(one))).toEqual([]);
  expect(Object.keys(REFUSED).filter((name) => !refused.has(name))).toEqual([]);
  // As many as there were when this was written; a table that is not read would hold against anything.
  expect(answers.length).toBeGreaterThan(120);

  const found = differences(answers, join(scratch.path, 'answers.ts'));
  const isOf = (one: Difference) => (known: (typeof RIGHT)[number]) =>
    known.endpoint === one.endpoint && one.message.includes(known.message);
  expect(found.filter((one) => !RIGHT.some(isOf(one)))).toEqual([]);
  expect(RIGHT.filter((known) => !found.some((one) => isOf(one)(known)))).toEqual([]);
});
