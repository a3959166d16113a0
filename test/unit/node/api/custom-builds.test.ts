/** Tests creating custom genome builds from chromosome lengths or FASTA data, listing them and deleting them. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let ana: TestUser;
let bob: TestUser;

beforeAll(async () => {
  const api = await openTestApi();
  [ana, bob] = [await api.user('ana'), await api.user('bob')];
});
afterAll(closeTestApis);

const url = '/api/users/current/custom_builds';

it('creates a build from a list of lengths, lists it, serves its chromosomes and deletes it', async () => {
  const body = { name: 'Hamster', 'len|type': 'text', 'len|value': 'chr1 100\nchr2 50\n' };
  expect((await ana.put(`${url}/hamster_v1`, body)).status).toBe(204);
  expect((await ana.get(url)).body).toMatchObject([{ id: 'hamster_v1', name: 'Hamster', count: '2' }]);
  const offered = async (user: TestUser) =>
    (await user.get('/api/genomes')).text.includes('Hamster (hamster_v1) [Custom]');
  expect([await offered(ana), await offered(bob)]).toEqual([true, false]);
  expect((await ana.get('/api/genomes/hamster_v1?num=1')).body).toMatchObject({
    chrom_info: [{ chrom: 'chr1', len: 100 }],
    next_chroms: true,
  });
  expect((await bob.get('/api/genomes/hamster_v1')).status).toBe(404);
  expect((await ana.put(`${url}/hamster_v1`, body)).body.err_msg).toMatch(/already a custom build/);
  expect((await bob.get(`/api/users/${ana.account}/custom_builds`)).status).toBe(403);
  expect((await bob.delete(`/api/users/${ana.account}/custom_builds/hamster_v1`)).status).toBe(403);
  expect((await ana.delete(`${url}/hamster_v1`)).body).toMatchObject({ message: 'Deleted hamster_v1.' });
  expect((await ana.get(url)).body).toEqual([]);
  expect((await ana.delete(`${url}/hamster_v1`)).status).toBe(404);
});

it('creates a build from the user’s own FASTA dataset, and rejects other sources', async () => {
  const history = (await ana.post('/api/histories', { name: 'Genomes' })).body;
  const fasta = (await ana.paste(history.id, '>one\nACGT\n>two\nAC\n')).body.outputs[0];
  const text = (await ana.paste(history.id, 'no sequences\n')).body.outputs[0];
  const make = (value: string) => ({ name: 'Mine', 'len|type': 'fasta', 'len|value': value });
  expect((await ana.put(`${url}/mine`, make(text.id))).status).toBe(400);
  expect((await bob.put(`${url}/mine`, make(fasta.id))).status).toBe(403);
  expect((await ana.put(`${url}/mine`, make(fasta.id))).status).toBe(204);
  expect((await ana.get('/api/genomes/mine')).body).toMatchObject({
    chrom_info: [
      { chrom: 'one', len: 4 },
      { chrom: 'two', len: 2 },
    ],
  });
  for (const body of [{}, { name: 'x', 'len|type': 'no', 'len|value': 'a 1' }, make('no id')]) {
    expect((await ana.put(`${url}/other`, body)).status).toBe(400);
  }
});
