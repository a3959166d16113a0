/** Composite uploads, converters and the BAM viewer on a running node. */

import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { readZipFiles } from '../../node/formats/archives/zip.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { buildSimpleTar, buildSimpleZip } from '../fixtures/node/commands/tool-test/archives.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-uploads-');
const bag = join(scratch.path, 'bag');
const DATA = join(packageRoot(), 'node/toolbox/tools/test-data');
let user: SimulatedUser;
let history_id: string;

beforeAll(async () => {
  mkdirSync(join(bag, 'data'), { recursive: true });
  const more = ['--set', `uploads.fileSources=${JSON.stringify([{ id: 'bag', label: 'Bag', folder: bag }])}`];
  const { url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 77),
    more,
  });
  ({ visitor: user, history: history_id } = await signUpTestUser(url, 'ada'));
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** Submits an upload, waits for its job, and returns its only output. */
async function submit(path: string, body: object): Promise<string> {
  const { outputs, jobs } = await user.api<Record<'outputs' | 'jobs', [{ id: string }]>>(path, {
    method: 'POST',
    json: { history_id, ...body },
  });
  expect(outputs).toHaveLength(1);
  await eventually('the upload ends', async () =>
    /ok|error/.test(String((await user.api(`/api/jobs/${jobs[0].id}`)).state)),
  );
  return outputs[0].id;
}

const upload = (parts: string[], inputs: object) =>
  submit('/api/tools', {
    tool_id: 'upload1',
    inputs: { ...Object.fromEntries(parts.map((part, at) => [`files_${at}|url_paste`, part])), ...inputs },
  });
const fetchOne = (element: object) =>
  submit('/api/tools/fetch', { targets: [{ destination: { type: 'hdas' }, elements: [element] }] });
const fetchList = (target: object) =>
  submit('/api/tools/fetch', {
    targets: [{ destination: { type: 'hdca' }, collection_type: 'list', name: 'all', ...target }],
  });
const inline = (bytes: Buffer) => `base64://${bytes.toString('base64')}`;
const show = (id: string) => user.api(`/api/datasets/${id}`);

async function unzip(path: string): Promise<Record<string, string>> {
  const file = join(scratch.path, 'download.zip');
  writeFileSync(file, (await user.fetch(path)).body);
  const texts: Record<string, string> = {};
  for await (const { path, content } of readZipFiles(file)) {
    for await (const chunk of content) texts[path] = (texts[path] ?? '') + chunk;
  }
  return texts;
}

it('makes one dataset of the parts of a composite datatype, and converts only its text parts', async () => {
  const uuid = '6a1f0c9e-3b1d-4c57-9d0a-2f4e8b7c5a13';
  const id = await upload(['a b\rc', 'raw\r', 'd e'], {
    file_type: 'pbed',
    'files_metadata|base_name': 'study',
    'files_0|space_to_tab': 'Yes',
    'files_0|uuid': uuid,
    tags: 'x,y',
  });
  expect(await show(id)).toMatchObject({ state: 'ok', metadata_base_name: 'study', uuid, tags: ['x', 'y'] });
  expect(await unzip(`/api/datasets/${id}/display?to_ext=pbed`)).toEqual({
    'study_pbed.html': expect.stringContaining('study.fam'),
    'study.bim': 'a\tb\nc\n',
    'study.bed': 'raw\r',
    'study.fam': 'd e\n',
  });
  expect(String((await user.fetch(`/datasets/${id}/display/study.fam`)).body)).toBe('d e\n');
  expect(String((await user.fetch(`/datasets/${id}/display/?preview=true`)).body)).toContain('<html>');
});

it('attaches files and the contents of archives with force_composite, unless a path is unsafe or taken', async () => {
  const attach = (path: string) =>
    upload(['main', inline(buildSimpleTar([[path, 'x']])), 'PK is text'], {
      force_composite: 'True',
      'files_2|NAME': 'note',
    });
  expect(await user.api(`/api/datasets/${await attach('a/b')}/extra_files`)).toEqual([
    { class: 'File', path: 'a/b' },
    { class: 'File', path: 'note' },
    { class: 'Directory', path: 'a' },
  ]);
  for (const path of [join(scratch.path, 'b'), '../b', 'note'])
    expect((await show(await attach(path))).state, path).toBe('error');
});

it('extracts the archive of an ISA study', async () => {
  const id = await upload([inline(buildSimpleZip([['study/i_one.txt', 'x']]))], { file_type: 'isa-tab' });
  expect(await user.api(`/api/datasets/${id}/extra_files`)).toEqual([{ class: 'File', path: 'i_one.txt' }]);
});

it("includes extra files in a collection's download", async () => {
  const items = ['s', 'r'].map((paste_content) => ({ src: 'pasted', paste_content }));
  const id = await fetchList({ elements: [{ src: 'composite', ext: 'velvet', name: 'one', composite: { items } }] });
  expect(await unzip(`/api/dataset_collections/${id}/download`)).toMatchObject({ 'all/one/Roadmaps': 'r\n' });
});

it('imports a BagIt folder only if it matches its manifest', async () => {
  writeFileSync(join(bag, 'bagit.txt'), 'BagIt-Version: 1.0\n');
  writeFileSync(join(bag, 'manifest-md5.txt'), `${hash('md5', 'good')} data/a\n`);
  const load = async (text: string) => {
    writeFileSync(join(bag, 'data/a'), text);
    return user.api(
      `/api/dataset_collections/${await fetchList({ src: 'server_dir', server_dir: 'bag', elements_from: 'bagit' })}`,
    );
  };
  expect(await load('good')).toMatchObject({ elements: [{ element_identifier: 'a' }] });
  expect((await load('bad')).populated_state_message).toContain('checksum');
});

it('fails the dataset, not the request, if a checksum is malformed', async () => {
  expect((await show(await fetchOne({ src: 'pasted', paste_content: 'x', MD5: 'nonsense' }))).state).toBe('error');
});

it("shows the metadata fields of a deferred dataset's datatype", async () => {
  const id = await fetchOne({ src: 'url', url: 'base64://eA==', ext: 'bam', deferred: true });
  expect(await show(id)).toMatchObject({ state: 'deferred', metadata_reference_names: null, display_apps: [] });
});

it("describes datatypes in Galaxy's terms", async () => {
  expect(await user.api('/api/datatypes')).not.toContain('fli');
  const sniffers = await user.api<string[]>('/api/datatypes/sniffers');
  expect(sniffers.filter((name) => /:(Bed|Interval)$/.test(name))).toEqual([
    'galaxy.datatypes.interval:Bed',
    'galaxy.datatypes.interval:Interval',
  ]);
  expect(await user.api('/api/datatypes/edam_data/detailed')).toMatchObject({ bam: { label: 'Sequence alignment' } });
});

itWithPrograms('samtools')('pages through a BAM file as the text that samtools prints', async () => {
  const { id } = await user.uploadFile(history_id, join(DATA, 'one.bam'), 'one.bam');
  expect(await user.waitForDataset(id)).toMatchObject({
    metadata_sort_order: 'coordinate',
    metadata_read_groups: ['one'],
  });
  let text = '';
  for (let offset = 0; offset !== -1;) {
    const chunk = await user.api(`/api/datasets/${id}/display?offset=${offset}&ck_size=50`);
    text += `${chunk.ck_data}\n`;
    offset = Number(chunk.offset);
  }
  const expected = String(execFileSync('samtools', ['view', '-h', '--no-PG', join(DATA, 'one.bam')]));
  expect(text.replaceAll('\t', ' ')).toBe(expected.replaceAll('\t', ' '));
  expect((await user.fetch(`/api/datasets/${id}/display?offset=70000`)).status).toBe(400);
});

itWithPrograms('tabix')('converts a BED file to an index that fits its bgzip conversion', async () => {
  const id = await upload(['c\t50\t60\tb\nc\t1\t9\ta\n'], { file_type: 'bed' });
  for (const [type, name] of Object.entries({ bgzip: 'a.gz', tabix: 'a.gz.tbi' })) {
    const converted = await user.waitForDataset(String((await user.api(`/api/datasets/${id}/converted/${type}`)).id));
    writeFileSync(join(scratch.path, name), (await user.fetch(`/datasets/${converted.id}/display`)).body);
  }
  expect(String(execFileSync('tabix', [join(scratch.path, 'a.gz'), 'c:51-52']))).toBe('c\t50\t60\tb\n');
});
