/** Type-checks a node's responses against Galaxy's API types, for every served endpoint that those types describe. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import {
  type AllRoutesFixture,
  type ApiFixtureUser,
  fillPathParameters,
  startAllRoutesFixture,
} from '../support/all-routes-fixture.js';
import { type Endpoint, listGalaxyEndpoints } from '../support/galaxy-endpoints.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import {
  findResponseTypeMismatches,
  type RecordedApiResponse,
  type ResponseTypeMismatch,
} from '../support/response-types.js';
import { writeFolderTemplate } from '../support/source-templates.js';
import { getTestPassword } from '../support/stand-alone.js';

/**
 * Accepted differences from Galaxy's types, each with the compiler's message and the reason. An obsolete entry fails
 * the test.
 */
const ACCEPTED_DIFFERENCES: readonly { endpoint: string; message: string; why: string }[] = [
  {
    endpoint: 'GET /api/configuration/decode/{encoded_id}',
    message: "Type 'string' is not assignable to type 'number'.",
    why: 'our ids do not encode a number; BioBlend returns the value unchanged',
  },
  {
    endpoint: 'PUT /api/histories/{history_id}/exports',
    message: 'no such status',
    why: "Galaxy's types give no body for 202, although its clients read the export's job from it",
  },
  {
    endpoint: 'GET /api/histories/{history_id}/exports',
    message: "Types of property 'job_id' are incompatible.",
    why: 'the default export is listed before anybody has requested it, and has no job until then',
  },
  {
    endpoint: 'GET /api/folders/{folder_id}/contents',
    message: "The types of 'metadata.full_path' are incompatible",
    why: 'each item is a tuple, which the compiler cannot infer from recorded JSON',
  },
  {
    endpoint: 'GET /api/configuration/tool_lineages',
    message: `Property '"id"' is incompatible with index signature.`,
    why: 'Galaxy, too, names the tool beside its lineage',
  },
];

/** GET endpoints that are expected to return an error with this test's data, each with the reason. */
const EXPECTED_ERRORS: Record<string, string> = {
  'GET /api/datasets/{history_content_id}/metadata_file': 'a table has no such file',
  'GET /api/histories/{history_id}/contents/{history_content_id}/metadata_file': 'a table has no such file',
  'GET /api/datasets/{dataset_id}/converted/{ext}': 'a table cannot be converted to BAM',
  'GET /api/datasets/{dataset_id}/extra_files/raw/{filename}': 'a table has no such file',
  'GET /ga4gh/drs/v1/objects/{object_id}/access/{access_id}': 'the DRS object already contains its URL',
  'GET /api/genomes/{id}': 'no genome is installed',
  'GET /api/genomes/{id}/indexes': 'no genome is installed',
  'GET /api/genomes/{id}/sequences': 'no genome is installed',
  'GET /api/invocations/{invocation_id}/report.pdf': 'PDF export is not supported',
  'GET /api/workflows/{workflow_id}/invocations/{invocation_id}/report.pdf': 'PDF export is not supported',
  'GET /api/workflows/{workflow_id}/usage/{invocation_id}/report.pdf': 'PDF export is not supported',
  'GET /api/libraries/{library_id}/contents/{id}': 'the library is empty',
  'GET /api/quotas/deleted/{id}': 'none was deleted',
  'GET /api/proxy': 'it needs a remote file and returns its bytes; links.test.ts covers it',
  'GET /api/ftp_files': 'no folder is offered',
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

interface RequestOptions {
  /** Query strings to try, one request each. */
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

const OWN_SOURCE = {
  name: 'Shape of a source',
  template_id: 'folder',
  template_version: 0,
  variables: {},
  secrets: {},
};

/**
 * Returns the queries, headers and body to send to each endpoint. Unlisted endpoints get an empty body; a write request
 * that is rejected is not type-checked.
 */
function buildRequestOptions({ things }: ApiFixtureUser): Record<string, RequestOptions> {
  const [history, dataset] = [things.get('histories'), things.get('datasets')];
  const items = [{ id: dataset, history_content_type: 'dataset' }];
  const identifiers = [{ name: 'one', src: 'hda', id: dataset }];
  const list = { collection_type: 'list', history_id: history, name: 'list', element_identifiers: identifiers };
  const column_definitions = [{ name: 'dose', type: 'int', optional: false }];
  const inBase64 = (text: string) => Buffer.from(text).toString('base64');
  const sheet = { collection_type: 'sample_sheet', column_definitions };
  const uploads = inBase64('URI,List Identifier\nhttps://example.org/1,one\n');
  const samples = inBase64('URI,Element identifier,dose,Genome\nhttps://example.org/1,one,5,hg38\n');
  const basic = Buffer.from(`ada@example.org:${getTestPassword('ada')}`).toString('base64');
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
    'POST /api/file_source_instances': { body: OWN_SOURCE },
    'POST /api/file_source_instances/test': { body: OWN_SOURCE },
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
    'POST /api/users/{user_id}/api_key': { body: { keep_existing: true } },
    'PUT /api/users/{user_id}/api_key/inputs': { body: { keep_existing: true } },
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
/** Endpoints that must be called last, because later requests would be rejected. */
const CALLED_LAST = /\/archive$|^DELETE .*(\/api_key|users\/\{user_id\})$/;

const nameOf = ({ method, path }: Endpoint) => `${method} ${path}`;
const scratch = scratchFolder('answers-');
let fixture: AllRoutesFixture;
let ada: ApiFixtureUser;

beforeAll(async () => {
  const templates = writeFolderTemplate(scratch.path);
  fixture = await startAllRoutesFixture({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 21),
    more: ['--set', 'tools.userTools=everyone', '--set', `uploads.fileSourceTemplates=${templates}`],
  });
  ada = await fixture.newPerson('ada', { admin: true });
  const gone = await fixture.newPerson('gone');
  await ada.send('DELETE', `/api/users/${gone.account}`, {});
  ada.things.set('users/deleted', gone.account);
  const tool = await ada.send<{ uuid: string }>('POST', '/api/unprivileged_tools', {
    src: 'representation',
    representation: USER_TOOL,
  });
  ada.things.set('unprivileged_tools', tool.uuid);
  const added = await ada.send<{ id: string }>('POST', '/api/dynamic_tools', { representation: USER_TOOL });
  ada.things.set('dynamic_tools', added.id);
  mkdirSync(join(scratch.path, 'files'));
  const source = await ada.send<{ uuid: string }>('POST', '/api/file_source_instances', OWN_SOURCE);
  ada.things.set('file_source_instances', source.uuid);
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** Sorts endpoints: reads, then writes, then deletions, with nested resources before their parents. */
function sortEndpoints(endpoints: readonly Endpoint[]): Endpoint[] {
  const rank = (endpoint: Endpoint) => METHODS.indexOf(endpoint.method) + (CALLED_LAST.test(nameOf(endpoint)) ? 10 : 0);
  return [...endpoints].sort((a, b) => rank(a) - rank(b) || b.path.split('/').length - a.path.split('/').length);
}

it('every response matches Galaxy’s API types', async () => {
  const typed = new Set(listGalaxyEndpoints().map(nameOf));
  const responses: RecordedApiResponse[] = [];
  const rejected = new Map<string, string>();
  const requestOptions = buildRequestOptions(ada);
  for (const endpoint of sortEndpoints(fixture.served)) {
    const name = nameOf(endpoint);
    if (!typed.has(name) || !METHODS.includes(endpoint.method)) continue;
    const filled = await fillPathParameters(ada, endpoint);
    const { queries = [''], headers = {}, body = {} } = requestOptions[name] ?? {};
    for (const query of queries) {
      if (filled === undefined) {
        rejected.set(name, 'no id for this path; add one in test/support/all-routes-fixture.ts');
        continue;
      }
      const asked = filled.path + query;
      const request = { method: endpoint.method, path: asked, headers };
      const response = await ada.ask(endpoint.method === 'GET' ? request : { ...request, body });
      if (response.status >= 400) rejected.set(name, `${asked}: ${response.status} ${response.text.slice(0, 300)}`);
      else if (response.json !== undefined)
        responses.push({ endpoint, asked, status: response.status, body: response.json });
    }
  }

  const isExpected = ([name]: [string, string]) => !name.startsWith('GET ') || EXPECTED_ERRORS[name] !== undefined;
  expect([...rejected].filter((one) => !isExpected(one))).toEqual([]);
  expect(Object.keys(EXPECTED_ERRORS).filter((name) => !rejected.has(name))).toEqual([]);
  // Guard against a vacuous pass: without recorded responses, the type check would find no differences.
  expect(responses.length).toBeGreaterThan(120);

  const found = findResponseTypeMismatches(responses, join(scratch.path, 'answers.ts'));
  const matches = (one: ResponseTypeMismatch) => (known: (typeof ACCEPTED_DIFFERENCES)[number]) =>
    known.endpoint === one.endpoint && one.message.includes(known.message);
  expect(found.filter((one) => !ACCEPTED_DIFFERENCES.some(matches(one)))).toEqual([]);
  expect(ACCEPTED_DIFFERENCES.filter((known) => !found.some((one) => matches(one)(known)))).toEqual([]);
});
