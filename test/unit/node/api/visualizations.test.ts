/** Tests the endpoints for visualisations: the plugin list, plugin pages, dataset rows, genomes and saved items. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parsePluginXml } from '../../../../node/data/visualizations/plugin-xml.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

const plugin = (name: string, extension: string, script = 'index.js') =>
  parsePluginXml(
    name,
    `<visualization name="Show ${extension}" embeddable="true"><data_sources><data_source>
      <model_class>HistoryDatasetAssociation</model_class><test test_attr="ext">${extension}</test>
    </data_source></data_sources><entry_point src="${script}" css="index.css"/></visualization>`,
    `${name}.xml`,
  );
const PLUGINS = [plugin('texts', 'txt', '../../lines/static/index.js'), plugin('pages', 'html')].flatMap(
  (one) => one ?? [],
);
const TABLE = '# about\ngene\tstart\tscore\n\nnu1\t191\t0.5\nA\t711\tNA\n\tempty\t1\n';

let api: TestApi;
let ada: TestUser;
let bob: TestUser;
let history: string;
let table: string;
const names = (response: { body: unknown }) => (response.body as { name: string }[]).map(({ name }) => name);

beforeAll(async () => {
  api = await openTestApi({}, undefined, undefined, PLUGINS);
  ada = await api.user('ada');
  bob = await api.user('bob');
  history = (await ada.post('/api/histories', { name: 'one' })).body.id;
  table = (await ada.paste(history, TABLE, { name: `"><script>alert(1)</script>` })).body.outputs[0].id;
  await ada.put(`/api/datasets/${table}/permissions`, { action: 'make_private' });
});
afterAll(closeTestApis);

describe('/api/plugins', () => {
  it('lists all plugins, or those that can display a dataset', async () => {
    expect(names(await ada.get('/api/plugins'))).toEqual(['texts', 'pages']);
    expect(names(await ada.get(`/api/plugins?dataset_id=${table}`))).toEqual(['texts']);
    expect((await bob.get(`/api/plugins?dataset_id=${table}`)).status).toBe(403);
    expect((await ada.get('/api/plugins?dataset_id=xyz')).status).toBe(400);
    const deferred = { src: 'url', url: 'https://data.example.org/notes', ext: 'txt', deferred: true };
    const targets = [{ destination: { type: 'hdas' }, elements: [deferred] }];
    const { body } = await ada.post('/api/tools/fetch', { history_id: history, targets });
    expect(names(await ada.get(`/api/plugins?dataset_id=${body.outputs[0].id}`))).toEqual([]);
  });

  it('returns one plugin, and the datasets in a history that it can display', async () => {
    expect((await ada.get('/api/plugins/texts')).body).toMatchObject({
      name: 'texts',
      html: 'Show txt',
      logo: 'static/plugins/visualizations/texts/static/logo.svg',
      entry_point: { type: 'script', attr: { src: '../../lines/static/index.js', css: 'index.css' } },
    });
    expect((await ada.get(`/api/plugins/texts?history_id=${history}`)).body).toMatchObject({
      hdas: [{ id: table, hid: 1 }],
    });
    expect((await ada.get(`/api/plugins/pages?history_id=${history}`)).body).toEqual({ hdas: [] });
    expect((await bob.get(`/api/plugins/texts?history_id=${history}`)).status).toBeGreaterThan(400);
    expect((await ada.get('/api/plugins/none')).status).toBe(404);
  });
});

describe('the page of a visualisation', () => {
  it('escapes the dataset’s details and allows only the server’s own scripts', async () => {
    const page = await ada.get(`/plugins/visualizations/texts/show?dataset_id=${table}`);
    expect(page.status).toBe(200);
    expect(page.headers['content-security-policy']).toMatch(/script-src 'self' 'unsafe-eval';/);
    expect(page.text).toContain('data-module="/static/plugins/visualizations/lines/static/index.js"');
    expect(page.text).not.toContain('<script>alert');
    const data = /data-incoming="([^"]*)"/.exec(page.text)?.[1]?.replaceAll('&quot;', '"') ?? '';
    expect(JSON.parse(data)).toMatchObject({
      visualization_name: 'texts',
      visualization_config: { dataset_id: table },
    });
  });

  it('does not reveal inaccessible sequences to the genome browser', async () => {
    const { user, core } = await openTestApi(
      {},
      undefined,
      undefined,
      [plugin('igv', 'txt')].flatMap((one) => one ?? []),
    );
    const [ana, eve] = [await user('ana'), await user('eve')];
    const place = (await ana.post('/api/histories', { name: 'two' })).body.id;
    const shown = (await ana.paste(place, 'open')).body.outputs[0].id;
    const content = {
      state: 'ok',
      extension: 'fasta',
      files: [],
      size: 9,
      peek: '',
      blurb: '',
      info: '',
      metadata: {},
    };
    await ana.put(`/api/histories/${place}/publish`);
    const genome = { name: 'secret genome', extension: 'fasta', access: [ana.account], content };
    await core.log.append(ana.account, () => [
      {
        type: 'dataset.created',
        payload: { ...genome, id: core.ids.next(), history: place, hid: 2, uuid: 'u', createdAt: 1 },
      },
    ]);
    const page = `/plugins/visualizations/igv/show?dataset_id=${shown}`;
    const [own, other] = [await ana.get(page), await eve.get(page)];
    expect([own.status, other.status]).toEqual([200, 200]);
    expect([own.text.includes('secret'), other.text.includes('secret')]).toEqual([true, false]);
  });

  it('closes the genome browser of a page’s cell to other servers if its genome is from a history', async () => {
    const { user } = await openTestApi(
      {},
      undefined,
      undefined,
      [plugin('igv', 'txt')].flatMap((one) => one ?? []),
    );
    const ana = await user('ana');
    const getPolicy = async (origin: string) =>
      (await ana.get(`/plugins/visualizations/igv/show?genome_origin=${origin}`)).headers['content-security-policy'];
    expect(await getPolicy('history')).toContain("connect-src 'self' ");
    expect(await getPolicy('igv')).toContain('connect-src * ');
  });

  it('shows errors as an HTML page with escaped input', async () => {
    for (const [user, url, status] of [
      [bob, `/plugins/visualizations/texts/show?dataset_id=${table}`, 403],
      [ada, '/plugins/visualizations/%3Cb%3E/show', 404],
      [ada, '/plugins/visualizations/texts/show?dataset_id=%22%3E', 400],
    ] as const) {
      const page = await user.get(url);
      expect(page.status).toBe(status);
      expect(page.headers['content-type']).toContain('text/html');
      expect(page.text).not.toMatch(/<b>|"">/);
    }
  });
});

describe('rows of a dataset', () => {
  const rows = async (query: string) => {
    const response = await ada.get(`/api/datasets/${table}?data_type=raw_data&${query}`);
    return (response.body as unknown as { data: unknown }).data;
  };

  it('omit comments and blank lines, start at any offset and have the requested types', async () => {
    expect(await rows('provider=column')).toEqual([
      ['gene', 'start', 'score'],
      ['nu1', '191', '0.5'],
      ['A', '711', 'NA'],
      ['', 'empty', '1'],
    ]);
    expect(await rows('provider=column&offset=1&limit=2&column_types=str,int,float')).toEqual([
      ['nu1', 191, 0.5],
      ['A', 711, null],
    ]);
    // Continue from where the previous request ended, then go back to an earlier row.
    expect(await rows('provider=column&offset=3&limit=5')).toEqual([['', 'empty', '1']]);
    expect(await rows('provider=column&offset=2&limit=1&indeces=2,0,9')).toEqual([['NA', 'A', null]]);
    expect(await rows('provider=dict&column_names=a,b&indeces=0,1&limit=1')).toEqual([{ a: 'gene', b: 'start' }]);
    expect(await rows('provider=line&comment_char=&limit=1')).toEqual(['# about']);
    expect(await rows('provider=column&offset=99')).toEqual([]);
  });

  it('are denied to other users and for invalid queries', async () => {
    const url = `/api/datasets/${table}?data_type=raw_data`;
    expect((await bob.get(url)).status).toBe(403);
    for (const query of [
      'provider=none',
      'limit=-1',
      'indeces=a',
      'offset=1e99',
      'regex_list=(a%2B)%2B',
      'provider=interval',
    ]) {
      const response = await ada.get(`${url}&${query}`);
      expect([query, response.status]).toEqual([query, 400]);
      expect(response.body.err_msg).toMatch(/\S/);
    }
  });
});

describe('/api/tool_data', () => {
  it('lists the node’s genomes for all users, and serves only files that belong to a table entry', async () => {
    const folder = join(api.folder, 'genomes');
    await mkdir(folder);
    for (const [name, text] of [
      ['phage.fa', '>phage\nACGT\n'],
      ['phage.fa.fai', 'phage\t4\t7\t4\t5\n'],
      ['secret', 'nothing for you'],
    ] as const) {
      await writeFile(join(folder, name), text);
    }
    await mkdir(join(api.folder, 'tool-data'), { recursive: true });
    await writeFile(
      join(api.folder, 'tool-data', 'fasta_indexes.loc'),
      `phage\tphage\tThe phage\t${folder}/phage.fa\n`,
    );
    expect((await ada.get('/api/tool_data/fasta_indexes')).body).toMatchObject({
      columns: ['value', 'dbkey', 'name', 'path'],
      fields: [['phage', 'phage', 'The phage', `${folder}/phage.fa`]],
    });
    const files = '/api/tool_data/fasta_indexes/fields/phage/files';
    expect((await ada.get(`${files}/phage.fa.fai`)).text).toBe('phage\t4\t7\t4\t5\n');
    const part = await ada.get(`${files}/phage.fa`, { range: 'bytes=7-8' });
    expect([part.status, part.text]).toEqual([206, 'AC']);
    for (const file of ['secret', '..%2Fgenomes%2Fsecret', '%2Fetc%2Fpasswd', 'phage.fa%00']) {
      expect([file, (await ada.get(`${files}/${file}`)).status]).toEqual([file, 404]);
    }
    expect((await ada.get('/api/tool_data/all_fasta')).status).toBe(403);
    expect((await api.anonymous.get('/api/tool_data/fasta_indexes')).status).toBe(403);
  });
});

describe('/api/visualizations', () => {
  it('saves a private visualisation, with a new revision for each changed configuration', async () => {
    const config = { dataset_id: table, settings: { x_axis_label: '<b>genes</b>' }, tracks: [{ x: '1' }] };
    const { id } = (await ada.post('/api/visualizations', { type: 'texts', title: 'My genes', config })).body;
    const url = `/api/visualizations/${id}`;
    expect((await ada.get(url)).body).toMatchObject({
      title: 'My genes',
      type: 'texts',
      latest_revision: { config },
      plugin: { name: 'texts' },
    });
    expect((await ada.put(url, { title: 'My genes', config })).text).toBe('null');
    expect((await ada.put(url, { title: 'Our genes', config: { dataset_id: table } })).body).toMatchObject({ id });
    expect((await ada.get(url)).body).toMatchObject({
      title: 'Our genes',
      latest_revision: { config: { dataset_id: table } },
    });
    const list = await ada.get('/api/visualizations?search=genes');
    expect([list.body.length, list.headers.total_matches]).toEqual([1, '1']);
    const page = await ada.get(`/plugins/visualizations/texts/saved?id=${id}`);
    expect(page.text).toContain('Our genes');

    expect((await bob.get('/api/visualizations')).body).toEqual([]);
    for (const response of [
      await bob.get(url),
      await bob.put(url, { deleted: true }),
      await bob.get(`/plugins/visualizations/texts/saved?id=${id}`),
      await bob.get(`/visualization/edit?id=${id}`),
    ]) {
      expect(response.status).toBe(403);
    }
    await ada.put(url, { deleted: true });
    expect((await ada.get('/api/visualizations')).body).toEqual([]);
    expect((await ada.get('/api/visualizations?deleted=true')).body).toHaveLength(1);
  });

  it('updates attributes through the client’s edit form', async () => {
    const { id } = (await ada.post('/api/visualizations', { type: 'texts', config: '{"dataset_id":"x"}' })).body;
    const url = `/visualization/edit?id=${id}`;
    expect((await ada.get(url)).text).toContain('"value":"Untitled Visualization"');
    expect((await ada.put(url, { title: 'Named', slug: 'named', dbkey: 'hg38', annotation: 'Why' })).status).toBe(200);
    expect((await ada.get(`/api/visualizations/${id}`)).body).toMatchObject({
      title: 'Named',
      slug: 'named',
      dbkey: 'hg38',
      annotation: 'Why',
    });
    expect((await ada.put(url, { title: 'Named', slug: 'No good' })).status).toBe(400);
    for (const body of [
      {},
      { type: 'texts', config: 'no' },
      { type: 'texts', config: [1] },
      { type: 'texts', title: ' ' },
    ]) {
      expect((await ada.post('/api/visualizations', body)).status).toBe(400);
    }
    const config = { text: 'x'.repeat(70_000) };
    expect((await ada.post('/api/visualizations', { type: 'texts', config })).status).toBe(413);
  });
});
