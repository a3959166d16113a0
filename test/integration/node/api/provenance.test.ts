/** Tests job provenance in archives written by Galaxy, in export links and in datasets copied through a library. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { MetadataRefresher } from '../../../../node/data/datasets/metadata-refresher.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';
import { eventually } from '../../../support/stand-alone.js';
import { buildTarArchive } from '../../../support/tar.js';

afterEach(closeTestApis);

async function importArchive(lists: Record<string, object[]>, file: Buffer = Buffer.from('a\n')) {
  const datatypes = createDatatypes();
  const api = await openTestApi({}, datatypes);
  const { log, blobs, runtime } = api.core;
  const refresher = new MetadataRefresher({
    ...runtime,
    log,
    blobs,
    datatypes,
    indexPrograms: undefined,
  });
  await refresher.start();
  onTestFinished(() => refresher.stop());
  const ana = await api.user('ana');
  const load = async (bytes: Buffer) => {
    const { body } = await ana.post('/api/histories/from_store', {
      store_content_uri: `base64://${bytes.toString('base64')}`,
    });
    const url = `/api/histories/${body.id}`;
    const items = (await ana.get(`${url}/contents?v=dev&view=detailed&order=hid-asc`)).body;
    return { history: body.id, url, items };
  };
  const bytes = async (url: string) =>
    (await api.server.app.inject({ url, headers: { 'x-api-key': ana.key } })).rawPayload;
  const members = Object.entries({ history: { name: 'Study' }, ...lists }).map(([name, value]) => ({
    path: `${name}_attrs.txt`,
    text: JSON.stringify(value),
  }));
  const first = await load(buildTarArchive([...members, { path: 'datasets/file', text: file }]));
  const roundTrip = async () => load(await bytes((await ana.put(`${first.url}/exports`)).body.download_url));
  return { ...api, ...first, app: api.server.app, ana, bytes, roundTrip };
}

const dataset = (hid: number, more = {}) => ({
  hid,
  name: `data ${hid}`,
  extension: 'txt',
  file_name: 'datasets/file',
  ...more,
});
const ARCHIVE_19_01 = {
  datasets: [dataset(1), dataset(2, { designation: 'out_file1' })],
  jobs: [
    {
      tool_id: 'cat1',
      state: 'ok',
      command_line: 'cat /private',
      params: { input1: dataset(1, { __HistoryDatasetAssociation__: true }), label: '1.10' },
      input_mapping: { input1: 1 },
      output_datasets: [2],
    },
  ],
};

it('imports the jobs of a Galaxy 19.01 archive, and lists only those for the history', async () => {
  const { ana, history, items } = await importArchive(ARCHIVE_19_01);
  expect((await ana.get(`/api/jobs/${items[1].creating_job}`)).body).toMatchObject({
    params: { label: '"1.10"' },
    inputs: { input1: { id: items[0].id } },
    outputs: { out_file1: { id: items[1].id } },
  });
  expect((await ana.get(`/api/jobs?history_id=${history}`)).body).toMatchObject([{ tool_id: 'cat1' }]);
});

it('imports copied map-over jobs from an archive whose ids repeat across Galaxy’s tables', async () => {
  const list = (key: number, datasets: number[]) => ({
    encoded_id: key,
    hid: 4 + key,
    display_name: `list ${key}`,
    copied_from_history_dataset_collection_association_id_chain: [10 + key],
    collection: {
      type: 'list',
      elements: datasets.map((id) => ({
        encoded_id: 5 - id,
        element_identifier: `s${id % 2}`,
        hda: { encoded_id: id },
      })),
    },
  });
  const { ana, url, items } = await importArchive({
    datasets: [1, 2, 3, 4].map((id) =>
      dataset(id, { encoded_id: id, visible: false, copied_from_history_dataset_association_id_chain: [10 + id] }),
    ),
    collections: [list(1, [1, 2]), list(2, [3, 4])],
    jobs: [1, 2].map((id) => ({
      encoded_id: id,
      tool_id: 'cat1',
      state: 'ok',
      params: { input1: { values: [{ src: 'dce', id: id === 1 ? 4 : 99 }] }, chromInfo: '?.len' },
      input_dataset_mapping: { input1: [10 + id] },
      output_dataset_mapping: { out_file1: [12 + id] },
      output_dataset_collection_mapping: { out_file1: [12] },
    })),
    implicit_collection_jobs: [{ encoded_id: 1, jobs: [1, 2] }],
  });
  const chosen = { workflow_name: 'Again', job_ids: [items[2].creating_job], dataset_collection_hids: [5] };
  const { id } = (await ana.post(`${url}/extract_workflow`, chosen)).body;
  const { steps } = (await ana.get(`/api/workflows/${id}/download`)).body;
  expect(Object.values(steps)).toMatchObject([{ label: 'list 1' }, { input_connections: { input1: { id: 0 } } }]);
  expect(JSON.stringify(steps)).not.toContain('chromInfo');
});

it('a deleted dataset retains its hid and job after export and import', async () => {
  const { ana, url, items, roundTrip } = await importArchive(ARCHIVE_19_01);
  await ana.delete(`${url}/contents/${items[1].id}`);
  expect((await roundTrip()).items[1]).toMatchObject({
    hid: 2,
    state: 'discarded',
    deleted: true,
    purged: true,
    rerunnable: true,
  });
});

it('an export has a job, and its link includes only data that the reader may access', async () => {
  const { ana, app, url, items } = await importArchive(ARCHIVE_19_01);
  const first = (await ana.put(`${url}/exports`, { gzip: false })).body;
  expect((await ana.get(`/api/jobs/${first.job_id}`)).body.state).toBe('ok');
  expect((await ana.request('PUT', `${url}/exports`, undefined)).body).toEqual(first);
  await ana.put(`${url}/enable_link_access`);
  await ana.put(`/api/datasets/${items[0].id}/permissions`, { action: 'make_private' });
  expect((await app.inject(first.download_url)).statusCode).toBe(403);
  const listed = (await ana.get(`${url}/exports`)).body[0];
  const link = String(Reflect.get(listed, 'external_download_latest_url'));
  const { body } = await app.inject(link);
  expect(body).toContain('"tool_id":"cat1"');
  expect(body).not.toMatch(new RegExp(`data 1|/private|${items[0].id}`));
  await ana.put(`${url}/disable_link_access`);
  expect((await app.inject(link)).statusCode).toBe(403);
});

it('a dataset copied through a library retains its job but hides the job’s private input', async () => {
  const { ana, user, items } = await importArchive(ARCHIVE_19_01);
  const [root, bob] = [await user('root', { admin: true }), await user('bob')];
  const library = (await root.post('/api/libraries', { name: 'Results' })).body;
  await root.post(`/api/libraries/${library.id}/permissions`, {
    action: 'set_permissions',
    'add_ids[]': [ana.account],
  });
  const added = (await ana.post(`/api/folders/${library.root_folder_id}/contents`, { from_hda_id: items[1].id })).body;
  const history = (await bob.post('/api/histories', {})).body.id;
  const copy = (await bob.post(`/api/histories/${history}/contents`, { source: 'library', content: added.id })).body;
  const job = (await bob.get(`/api/jobs/${copy.creating_job}`)).body;
  expect(job).toMatchObject({ tool_id: 'cat1', history_id: history, params: { label: '"1.10"' }, command_line: '' });
  expect(JSON.stringify(job)).not.toContain(items[0].id);
});

itWithPrograms('samtools')(
  'an imported BAM file gets an index that gives the same results as a samtools index',
  async () => {
    const { path: cwd, remove } = scratchFolder('galaxy-bam-');
    onTestFinished(remove);
    const samtools = (line: string, input = '') => execFileSync('samtools', line.split(' '), { cwd, input }).toString();
    const reads = Array.from({ length: 20_000 }, (_, n) => {
      const place =
        n % 101 === 0 ? '4\t*\t0' : `${n % 13 === 0 ? 4 : 0}\t${n % 3 ? 'a' : 'c'}\t${1 + ((n * n * 7919) % 5e6)}`;
      return `r${n}\t${place}\t9\t${n % 17 ? '4M' : `2M${n * 9 + 1}N2M`}\t*\t0\t0\tACGT\t*\n`;
    });
    const sam = [...['a', 'b', 'c', 'd'].map((name) => `@SQ\tSN:${name}\tLN:9000000\n`), ...reads].join('');
    samtools('sort -o reads.bam -', sam);
    samtools('index reads.bam');
    const regions = [
      'b',
      'c',
      '*',
      ...Array.from({ length: 30 }, (_, n) => `a:${1 + n * 180_224}-${n * 181_000 + 50}`),
    ];
    const queryIndex = () => [samtools('idxstats reads.bam'), samtools(`view reads.bam ${regions.join(' ')}`)];
    const expected = queryIndex();
    const lists = { datasets: [dataset(1, { extension: 'bam' })] };
    const bam = readFileSync(join(cwd, 'reads.bam'));
    const imported = await importArchive(lists, bam);
    const { items, bytes, roundTrip } = imported;
    const whenIndexed = ({ ana, items }: typeof imported) =>
      eventually('indexing ends', async () => {
        const { body } = await ana.get(`/api/datasets/${items[0].id}`);
        return (body.meta_files.length > 0 || body.misc_info?.includes('no index') === true) && body;
      });
    await whenIndexed(imported);
    for (const { id } of [items[0], (await roundTrip()).items[0]]) {
      writeFileSync(
        join(cwd, 'reads.bam.bai'),
        await bytes(`/api/datasets/${id}/metadata_file?metadata_file=bam_index`),
      );
      expect(queryIndex()).toEqual(expected);
    }
    samtools('view -o unsorted.bam -', sam);
    for (const [bad, cause] of [
      [readFileSync(join(cwd, 'unsorted.bam')), 'not sorted'],
      [bam.subarray(0, 50_000), 'damaged, incomplete'],
    ] as const) {
      const details = await whenIndexed(await importArchive(lists, bad));
      expect(details).toMatchObject({ meta_files: [], misc_info: expect.stringContaining(cause) });
    }
  },
);
