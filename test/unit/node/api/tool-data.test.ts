/** Tests the data table API: any user can list the tables, and administrators can read their entries. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let admin: TestUser;
let user: TestUser;
let loc: string;

beforeAll(async () => {
  api = await openTestApi();
  admin = await api.user('admin', { admin: true });
  user = await api.user('reader');
  const folder = join(api.folder, 'tool-data');
  await mkdir(join(folder, 'phage'), { recursive: true });
  await writeFile(join(folder, 'phage', 'phage.fa'), '>p\nACGT\n');
  loc = join(folder, 'all_fasta.loc');
  const line = (name: string) => `${name}\t${name}\tThe ${name}\t${join(folder, 'phage', 'phage.fa')}\n`;
  await writeFile(loc, `# genomes\n${line('phage')}${line('other')}`);
});
afterAll(closeTestApis);

it('lists the tables for all users, and shows their entries only to administrators', async () => {
  const { body } = await user.get('/api/tool_data');
  expect(body).toContainEqual({ name: 'all_fasta', model_class: 'TabularToolDataTable' });
  expect((await user.get('/api/tool_data/all_fasta')).status).toBe(403);
  for (const path of ['/api/tool_data/all_fasta', '/api/tool_data/all_fasta/reload']) {
    expect((await admin.get(path)).body).toMatchObject({
      name: 'all_fasta',
      columns: ['value', 'dbkey', 'name', 'path'],
      fields: [
        ['phage', 'phage', 'The phage', expect.stringMatching(/phage\.fa$/)],
        ['other', 'other', 'The other', expect.stringMatching(/phage\.fa$/)],
      ],
    });
  }
  expect((await admin.get('/api/tool_data/nothing')).status).toBe(404);
});

it('serves only the files that belong to an entry', async () => {
  const { body } = await admin.get('/api/tool_data/all_fasta/fields/phage');
  expect(body).toMatchObject({ fields: { value: 'phage', name: 'The phage' }, files: { 'phage.fa': 8 } });
  expect((await admin.get('/api/tool_data/all_fasta/fields/phage/files/phage.fa')).text).toBe('>p\nACGT\n');
  expect((await admin.get('/api/tool_data/all_fasta/fields/phage/files/..%2F..%2Fall_fasta.loc')).status).toBe(404);
  expect((await admin.get('/api/tool_data/all_fasta/fields/none')).status).toBe(404);
});

it('deletes an entry given in full, and preserves comments and other entries', async () => {
  const before = await readFile(loc, 'utf8');
  const [, phage = '', other = ''] = before.split('\n');
  expect((await admin.delete('/api/tool_data/all_fasta', { values: 'phage' })).status).toBe(400);
  expect((await user.delete('/api/tool_data/all_fasta', { values: phage })).status).toBe(403);
  expect(await readFile(loc, 'utf8')).toBe(before);
  const { body } = await admin.delete('/api/tool_data/all_fasta', { values: phage });
  expect(body).toMatchObject({ fields: [other.split('\t')] });
  expect(await readFile(loc, 'utf8')).toBe(`# genomes\n${other}\n`);
});

it('returns sequence ranges of installed genomes', async () => {
  const folder = join(api.folder, 'tool-data');
  const fasta = join(folder, 'two.fa');
  await writeFile(fasta, '>one first\nACGTA\nCCGGT\nTT\n>two\nGATTACA\n');
  const index = 'one\t12\t11\t5\t6\ntwo\t7\t31\t7\t8\n';
  await writeFile(`${fasta}.fai`, index);
  await writeFile(join(folder, 'fasta_indexes.loc'), `both\tboth\tTwo\t${fasta}\ngone\tgone\tNone\t${fasta}.not\n`);
  expect((await user.get('/api/genomes/both/indexes?type=fasta_indexes')).text).toBe(index);
  const piece = async (query: string) => (await user.get(`/api/genomes/both/sequences?${query}`)).text;
  expect(await piece('chrom=one')).toBe('ACGTACCGGTTT');
  expect(await piece('chrom=one&low=3&high=7')).toBe('TACC');
  expect(await piece('chrom=one&low=4&high=5')).toBe('A');
  expect(await piece('chrom=two&low=1&high=100')).toBe('ATTACA');
  expect(await piece('chrom=two&low=7&high=9')).toBe('');
  const status = async (path: string, caller = user) => (await caller.get(`/api/genomes/${path}`)).status;
  expect(await status('both/sequences?chrom=three')).toBe(404);
  expect(await status('both/sequences')).toBe(400);
  expect(await status('both/sequences?chrom=one&low=5&high=1')).toBe(400);
  expect(await status('both/indexes?type=bwa')).toBe(400);
  for (const id of ['gone', 'none']) expect(await status(`${id}/indexes`), id).toBe(404);
  expect(await status('both/indexes', api.anonymous)).toBe(403);
});
