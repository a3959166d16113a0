import { readdir, readFile, stat, utimes, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Uploads } from '../../../../node/data/uploads/uploads.js';
import { accountHomeErrors } from '../../../../node/network/homes/home-errors.js';
import { blobErrors } from '../../../../protocol/blobs/errors.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

const TUS = '/api/upload/resumable_upload';
const RESUMABLE = { 'tus-resumable': '1.0.0' };

/** TUS needs real sockets: it reads the connection itself. */
async function listening(change: Parameters<typeof openTestApi>[0] = {}) {
  const api = await openTestApi(change);
  const { url } = await api.server.start();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'uploads' })).body.id as string;
  const send = (who: TestUser, method: string, path: string, headers: Record<string, string>, body?: Buffer) =>
    fetch(url + path, {
      method,
      headers: { ...RESUMABLE, ...(who.key ? { 'x-api-key': who.key } : {}), ...headers },
      ...(body ? { body: new Uint8Array(body) } : {}),
    });
  const create = (who: TestUser, size: number, name = 'data.txt', path = TUS) =>
    send(who, 'POST', path, {
      'upload-length': String(size),
      'upload-metadata': `filename ${Buffer.from(name).toString('base64')}`,
    });
  const patch = (who: TestUser, at: string, offset: number, bytes: Buffer) =>
    send(
      who,
      'PATCH',
      at,
      { 'upload-offset': String(offset), 'content-type': 'application/offset+octet-stream' },
      bytes,
    );
  const fetchTargets = (session: string, element: object = {}) => ({
    history_id: history,
    targets: [{ destination: { type: 'hdas' }, elements: [{ src: 'files', ext: 'auto', name: 'up', ...element }] }],
    'files_0|file_data': { session_id: session, name: 'up' },
  });
  return { ...api, url, ana, history, send, create, patch, fetchTargets };
}

function sessionOf(location: string | null): string {
  return location?.split('/').at(-1) ?? '';
}

it('a file comes in pieces, is resumed where it stopped, and becomes a dataset with exactly its bytes', async () => {
  const { ana, create, patch, send, fetchTargets, jobs } = await listening();
  const bytes = Buffer.from('first piece, second piece\n');
  const created = await create(ana, bytes.length, 'reads.txt', `${TUS}/`);
  expect(created.status).toBe(201);
  const location = created.headers.get('location') ?? '';
  expect(location).toMatch(new RegExp(`^${TUS}/[0-9a-f]{32}$`));
  expect(created.headers.get('x-galaxy-node')).toContain('test node');

  expect((await patch(ana, location, 0, bytes.subarray(0, 12))).status).toBe(204);
  const early = await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)));
  expect(early).toMatchObject({ status: 409, body: { err_msg: expect.stringContaining('12 of 26 bytes') } });
  const head = await send(ana, 'HEAD', location, {});
  expect(head.headers.get('upload-offset')).toBe('12');
  expect((await patch(ana, location, 5, bytes.subarray(5))).status).toBe(409);
  expect((await patch(ana, location, 12, bytes.subarray(12))).status).toBe(204);

  const made = await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)));
  expect(made).toMatchObject({
    status: 200,
    body: {
      outputs: [{ name: 'up', output_name: 'output0', hid: 1, model_class: 'HistoryDatasetAssociation' }],
      jobs: [{ tool_id: '__DATA_FETCH__', model_class: 'Job' }],
      output_collections: [],
      implicit_collections: [],
      produces_entry_points: false,
    },
  });
  expect(jobs.fetched[0]?.items[0]).toMatchObject({ name: 'up', extension: 'auto', toPosixLines: false });
  expect((await ana.get(`/api/datasets/${made.body.outputs[0].id}/display`)).text).toBe(bytes.toString());
  const again = await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)));
  expect(again).toMatchObject({ status: 404, body: { err_code: 404001 } });
});

it.each(['before', 'during'])('an account can leave when an upload is cut off %s the move', async (when) => {
  const { url, folder, ana, create, send, uploads } = await listening();
  const account = (await ana.get('/api/users/current')).body.id as string;
  const location = (await create(ana, 100)).headers.get('location') ?? '';
  const sending = request(url + location, {
    method: 'PATCH',
    headers: {
      ...RESUMABLE,
      'x-api-key': ana.key,
      'upload-offset': '0',
      'content-length': '100',
      'content-type': 'application/offset+octet-stream',
    },
  }).on('error', () => {});
  sending.write('first piece');
  const received = () => readFile(join(folder, 'uploads', 'incoming', sessionOf(location)), 'utf8');
  await expect.poll(received, { timeout: HANG_MS }).toBe('first piece');
  const underWay = uploads.underWay();
  expect(underWay.left).toBe(1);

  if (when === 'before') {
    sending.destroy();
    await expect.poll(() => underWay.left, { timeout: HANG_MS }).toBe(0);
  }
  await uploads.leave(account, AbortSignal.timeout(HANG_MS));
  expect(underWay.left).toBe(0);

  uploads.stay(account);
  expect((await send(ana, 'HEAD', location, {})).headers.get('upload-offset')).toBe('11');
});

it('an upload is seen, written and used by its owner alone', async () => {
  const { ana, user, anonymous, create, patch, send, fetchTargets } = await listening();
  const bob = await user('bob');
  expect((await create(anonymous, 5)).status).toBe(403);
  const location = (await create(ana, 5)).headers.get('location') ?? '';
  expect((await send(bob, 'HEAD', location, {})).status).toBe(404);
  expect((await patch(bob, location, 0, Buffer.from('mine!'))).status).toBe(404);
  expect((await send(bob, 'DELETE', location, {})).status).toBe(404);
  expect((await patch(ana, location, 0, Buffer.from('mine!'))).status).toBe(204);
  const history = (await bob.post('/api/histories', { name: 'bobs' })).body.id;
  const stolen = await bob.post('/api/tools/fetch', { ...fetchTargets(sessionOf(location)), history_id: history });
  expect(stolen.status).toBe(404);
  expect((await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)))).status).toBe(200);
});

it('an upload that was refused by the jobs can be used again', async () => {
  const { ana, create, patch, fetchTargets, jobs } = await listening();
  const location = (await create(ana, 5)).headers.get('location') ?? '';
  await patch(ana, location, 0, Buffer.from('bytes'));
  jobs.refusal = new Error('the queue is full');
  expect((await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)))).status).toBe(500);
  jobs.refusal = undefined;
  expect((await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)))).status).toBe(200);
});

it('an upload without metadata, as tuspy sends it, is taken', async () => {
  const { ana, send, patch, fetchTargets } = await listening();
  const created = await send(ana, 'POST', TUS, { 'upload-length': '3', 'upload-metadata': '' });
  expect(created.status).toBe(201);
  const location = created.headers.get('location') ?? '';
  await patch(ana, location, 0, Buffer.from('abc'));
  const made = await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location), { name: undefined }));
  expect(made.body.outputs).toMatchObject([{ name: 'up', file_size: 3 }]);
});

it('a file over the limit is refused before its first byte', async () => {
  const { ana, create } = await listening({ 'uploads.sizeMaxBytes': 1000 });
  const refused = await create(ana, 1001);
  expect([refused.status, refused.headers.get('tus-resumable')]).toEqual([413, '1.0.0']);
  expect(await refused.json()).toEqual({
    err_msg: expect.stringContaining('The file is larger than this node takes (1000 bytes).'),
    err_code: 413001,
  });
  expect((await create(ana, 1000)).status).toBe(201);
});

it('what the protocol refuses has Galaxy’s shape as well, and HEAD no body', async () => {
  const { ana, send, create } = await listening();
  const location = (await create(ana, 10)).headers.get('location') ?? '';
  const wrongOffset = { 'upload-offset': '5', 'content-type': 'application/offset+octet-stream' };
  const refused = await send(ana, 'PATCH', location, wrongOffset, Buffer.from('x'));
  expect([refused.status, await refused.json()]).toEqual([409, { err_msg: expect.any(String), err_code: 409001 }]);
  const noLength = await send(ana, 'POST', TUS, {});
  expect([noLength.status, ((await noLength.json()) as { err_code: number }).err_code]).toEqual([400, 400008]);
  const head = await send(ana, 'HEAD', `${TUS}/${'0'.repeat(32)}`, {});
  expect([head.status, await head.text()]).toEqual([404, '']);
});

it('a full disk refuses uploads in words, keeps what was there, and goes on when there is space', async () => {
  const { ana, create, patch, disk, history } = await listening();
  const location = (await create(ana, 10)).headers.get('location') ?? '';
  await patch(ana, location, 0, Buffer.from('01234'));
  disk.free = 100;
  const refused = await create(ana, 10);
  expect(refused.status).toBe(507);
  expect(refused.headers.get('content-type')).toMatch(/^application\/json/);
  expect(await refused.json()).toEqual({
    err_msg: expect.stringContaining('too full for this upload (100 bytes free)'),
    err_code: 507001,
  });
  expect((await patch(ana, location, 5, Buffer.from('56789'))).status).toBe(507);
  const boundary = 'xx';
  const form = multipart(
    boundary,
    { history_id: history, tool_id: 'upload1', inputs: '{}' },
    'files_0|file_data',
    'f',
    'x',
  );
  const formRefused = await ana.request('POST', '/api/tools', form, type(boundary));
  expect(formRefused).toMatchObject({ status: 507, body: { err_code: 507001 } });
  disk.free = 10 ** 12;
  expect((await patch(ana, location, 5, Buffer.from('56789'))).status).toBe(204);
});

it('what was declared and has not come counts as taken, for resumable uploads and forms, until it is removed', async () => {
  const { ana, user, create, send, disk, uploads } = await listening({ 'uploads.sizeMaxBytes': 50_000_000 });
  const bob = await user('bob');
  disk.free = 83_000_000;
  // All at once: what one has taken, the next finds taken.
  const answers = await Promise.all(Array.from({ length: 5 }, (_, n) => create(n % 2 ? ana : bob, 50_000_000)));
  const [begun, ...more] = answers.filter(({ status }) => status === 201);
  expect(more).toEqual([]);
  const refused = answers.filter(({ status }) => status === 507);
  expect(refused).toHaveLength(4);
  expect(await refused[0]?.json()).toEqual({
    err_msg: expect.stringContaining('needed for uploads that have begun (50000000 bytes to come)'),
    err_code: 507001,
  });
  disk.free = 50_000_000;
  const form = async function* () {
    yield Buffer.from('x');
  };
  await expect(uploads.receive('f', form())).rejects.toMatchObject({ code: 'uploads/space-taken' });
  const location = begun?.headers.get('location') ?? '';
  const statuses = [await send(ana, 'DELETE', location, {}), await send(bob, 'DELETE', location, {})].map(
    (a) => a.status,
  );
  expect(statuses).toContain(204);
  await (await uploads.receive('f', form())).release();
});

it('one account has only so many bytes declared, another its own, and a restart forgets none', async () => {
  const { ana, user, create, patch, fetchTargets, folder } = await listening({ 'uploads.sizeMaxBytes': 1000 });
  const bob = await user('bob');
  const first = (await create(ana, 1000)).headers.get('location') ?? '';
  for (let n = 0; n < 3; n++) expect((await create(ana, 1000)).status).toBe(201);
  const refused = await create(ana, 1);
  expect([refused.status, await refused.json()]).toEqual([
    429,
    {
      err_msg:
        'Your uploads that are not finished or not used yet would come to 4001 bytes; 4000 are taken. Finish, use or remove some of them first.',
      err_code: 429001,
    },
  ]);
  expect((await create(bob, 1000)).status).toBe(201);
  // As a new process finds the folder: 5000 bytes are to come.
  const restarted = (free: number) =>
    new Uploads(
      { clock: systemClock, random: systemRandom, log: silentLogger, freeBytes: async () => free },
      { folder: join(folder, 'uploads'), sizeMaxBytes: 1000, minFreeBytes: 0 },
    );
  const form = async function* () {
    yield Buffer.from('x');
  };
  for (const [free, isTaken] of [
    [4999, false],
    [5000, true],
  ] as const) {
    const again = restarted(free);
    await again.start();
    const received = again.receive('f', form());
    if (isTaken) await (await received).release();
    else await expect(received).rejects.toMatchObject({ code: 'uploads/space-taken', data: { toCome: 5000 } });
    await again.stop();
  }
  // Used, it counts no more.
  await patch(ana, first, 0, Buffer.alloc(1000, 'x'));
  expect((await ana.post('/api/tools/fetch', fetchTargets(sessionOf(first)))).status).toBe(200);
  expect((await create(ana, 1000)).status).toBe(201);
});

it('a node that is closing takes no new upload and lets a begun one end', async () => {
  const { ana, create, patch, uploads } = await listening();
  const location = (await create(ana, 4)).headers.get('location') ?? '';
  uploads.close('it is draining');
  const refused = await create(ana, 4);
  expect([refused.status, await refused.text()]).toEqual([503, expect.stringContaining('draining')]);
  expect((await patch(ana, location, 0, Buffer.from('last'))).status).toBe(204);
  uploads.reopen();
  expect((await create(ana, 4)).status).toBe(201);
});

describe('when an account goes to another home, its uploads go with it', () => {
  const never = new AbortController().signal;
  const whole = Buffer.from('every byte of it was acknowledged\n');

  async function moving() {
    const api = await listening();
    const account = (await api.ana.get('/api/users/current')).body.id as string;
    const sent = async (bytes: Buffer, size = bytes.length) => {
      const location = (await api.create(api.ana, size, 'reads.txt')).headers.get('location') ?? '';
      expect((await api.patch(api.ana, location, 0, bytes)).status).toBe(204);
      return location;
    };
    const left = () => readdir(join(api.folder, 'uploads', 'incoming'));
    return { ...api, account, sent, left };
  }

  it('one that is complete is used at the new home, once, under the same session', async () => {
    const { uploads, account, sent, left, ana, fetchTargets, jobs } = await moving();
    const session = sessionOf(await sent(whole));
    await uploads.leave(account, never);
    expect(await left()).toEqual([]);
    const meanwhile = await ana.post('/api/tools/fetch', fetchTargets(session));
    expect([meanwhile.status, meanwhile.body.err_msg]).toEqual([503, expect.stringContaining('moving')]);
    // The same log and the same blobs: this is the new home from here on.
    uploads.stay(account);
    const answers = await Promise.all([1, 2].map(() => ana.post('/api/tools/fetch', fetchTargets(session))));
    expect(answers.map(({ status }) => status).sort()).toEqual([200, 404]);
    expect(jobs.fetched).toHaveLength(1);
    const id = answers.find(({ status }) => status === 200)?.body.outputs[0].id;
    expect((await ana.get(`/api/datasets/${id}/display?to_ext=data`)).text).toBe(whole.toString());
    expect((await ana.post('/api/tools/fetch', fetchTargets(session))).status).toBe(404);
  });

  it('one that two requests ask for at once is brought once, for both', async () => {
    const { uploads, account, sent, core, folder } = await moving();
    const session = sessionOf(await sent(whole));
    await uploads.leave(account, never);
    const { log, blobs } = core;
    const brought: string[] = [];
    const elsewhere = {
      adopt: blobs.adopt.bind(blobs),
      path: blobs.path.bind(blobs),
      size: blobs.size.bind(blobs),
      has: () => false,
    };
    const next = new Uploads(
      {
        ...{ clock: systemClock, random: systemRandom, log: silentLogger },
        carrying: { log, blobs: elsewhere, bringBlob: async (_account, blob) => void brought.push(blob) },
      },
      { folder: join(folder, 'next'), sizeMaxBytes: 1000, minFreeBytes: 0 },
    );
    await next.start();
    const claims = await Promise.allSettled([1, 2].map(() => next.claim(account, session)));
    await next.stop();
    expect(brought).toHaveLength(1);
    expect(claims.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    const refused = claims.find(({ status }) => status === 'rejected');
    expect(refused).toMatchObject({ reason: { code: 'uploads/not-found' } });
  });

  it('one that is half sent goes on where it stopped, and so does one of which nothing had come', async () => {
    const { uploads, account, sent, create, send, patch, ana, user, fetchTargets } = await moving();
    const half = await sent(whole.subarray(0, 10), whole.length);
    const empty = (await create(ana, 5)).headers.get('location') ?? '';
    await uploads.leave(account, never);
    expect((await patch(ana, half, 10, whole.subarray(10))).status).toBe(503);
    uploads.stay(account);
    expect((await send(await user('bob'), 'HEAD', half, {})).status).toBe(404);
    const asked = await send(ana, 'HEAD', half, {});
    expect([asked.status, asked.headers.get('upload-offset')]).toEqual([200, '10']);
    expect((await patch(ana, half, 10, whole.subarray(10))).status).toBe(204);
    expect((await ana.post('/api/tools/fetch', fetchTargets(sessionOf(half)))).status).toBe(200);
    expect((await patch(ana, empty, 0, Buffer.from('12345'))).status).toBe(204);
  });

  it('on a full disk, too: its file becomes the blob without being copied', async () => {
    const { uploads, account, sent, core, send, ana } = await moving();
    const half = await sent(whole.subarray(0, 10), whole.length);
    core.blobs.put = () => Promise.reject(blobErrors('no-space', { needed: 10 }));
    await uploads.leave(account, never);
    const file = (await core.log.view(account)).get('upload', sessionOf(half))?.file;
    expect(core.blobs.size(file?.blob ?? '')).toBe(10);
    uploads.stay(account);
    expect((await send(ana, 'HEAD', half, {})).headers.get('upload-offset')).toBe('10');
  });

  it('one that is being packed when the time is up stays a file, and can be used', async () => {
    const { uploads, account, sent, core, left } = await moving();
    const session = sessionOf(await sent(whole));
    const time = new AbortController();
    const adopt = core.blobs.adopt.bind(core.blobs);
    core.blobs.adopt = (...given) => {
      time.abort(new Error('the time is up'));
      return adopt(...given);
    };
    await expect(uploads.leave(account, time.signal)).rejects.toThrow('the time is up');
    uploads.stay(account);
    expect([uploads.unused, (await left()).sort()]).toEqual([1, [session, `${session}.json`]]);
    expect(await readFile((await uploads.claim(account, session)).path)).toEqual(whole);
  });

  it('one whose entry could not be written is still there, also after a crash, and goes along the next time', async () => {
    const { uploads, account, sent, core, folder, left, ana, fetchTargets, send, patch } = await moving();
    const [half, used] = [await sent(whole.subarray(0, 10), whole.length), await sent(whole)];
    const append = core.log.append.bind(core.log);
    const full = () => Promise.reject(new Error('the log takes nothing'));
    core.log.append = full;
    await expect(uploads.leave(account, never)).rejects.toThrow('takes nothing');
    uploads.stay(account);
    core.log.append = append;
    expect((await send(ana, 'HEAD', half, {})).headers.get('upload-offset')).toBe('10');
    expect((await patch(ana, half, 10, whole.subarray(10))).status).toBe(204);
    core.log.append = full;
    await expect(uploads.leave(account, never)).rejects.toThrow('takes nothing');
    core.log.append = append;
    const again = new Uploads(
      {
        clock: systemClock,
        random: systemRandom,
        log: silentLogger,
        carrying: { log: core.log, blobs: core.blobs, bringBlob: full },
      },
      { folder: join(folder, 'uploads'), sizeMaxBytes: 1000, minFreeBytes: 0 },
    );
    await again.start();
    await again.leave(account, never);
    await again.stop();
    expect(await left()).toEqual([]);
    uploads.stay(account);
    for (const one of [half, used]) {
      const targets = fetchTargets(sessionOf(one));
      expect((await ana.post('/api/tools/fetch', targets)).status).toBe(200);
      expect((await ana.post('/api/tools/fetch', targets)).status).toBe(404);
    }
  });

  it('who asks for one meanwhile waits until the account has gone, and hears that; or that it stays', async () => {
    const { uploads, account, sent, core, folder } = await moving();
    const session = sessionOf(await sent(whole));
    let settle = (_error?: Error) => {};
    const asked: string[] = [];
    const whenHere = (who: string) =>
      new Promise<void>((resolve, reject) => {
        asked.push(who);
        settle = (error) => (error ? reject(error) : resolve());
      });
    const bringBlob = () => Promise.reject(new Error('nobody has it'));
    const own = new Uploads(
      {
        clock: systemClock,
        random: systemRandom,
        log: silentLogger,
        carrying: { log: core.log, blobs: core.blobs, bringBlob, whenHere },
      },
      { folder: join(folder, 'uploads'), sizeMaxBytes: 1000, minFreeBytes: 0 },
    );
    await own.start();
    await own.leave(account, never);
    const claimed = own.claim(account, session);
    await vi.waitFor(() => expect(asked).toEqual([account]), HANG_MS);
    settle(accountHomeErrors('moved'));
    await expect(claimed).rejects.toMatchObject({ code: 'homes/moved' });
    const next = own.claim(account, session);
    await vi.waitFor(() => expect(asked).toHaveLength(2), HANG_MS);
    own.stay(account);
    settle();
    expect(await readFile((await next).path, 'utf8')).toBe(whole.toString());
    await own.stop();
    await uploads.stop();
  });

  it('one that is just being sent is broken off, and what had come of it goes along', async () => {
    const { uploads, account, create, ana, url, send, folder } = await moving();
    const location = (await create(ana, 100)).headers.get('location') ?? '';
    const headers = {
      ...RESUMABLE,
      'x-api-key': ana.key as string,
      'upload-offset': '0',
      'content-type': 'application/offset+octet-stream',
    };
    const sending = request(url + location, { method: 'PATCH', headers });
    const brokenOff = new Promise((resolve) => sending.once('error', resolve));
    sending.write('0123456789');
    const file = join(folder, 'uploads', 'incoming', sessionOf(location));
    // Asking by HEAD would itself end the transfer.
    await vi.waitFor(async () => expect((await stat(file)).size).toBe(10), { timeout: HANG_MS });
    await uploads.leave(account, never);
    await brokenOff;
    uploads.stay(account);
    expect((await send(ana, 'HEAD', location, {})).headers.get('upload-offset')).toBe('10');
  });

  it('one that a request has just taken is waited for, and goes along when that is refused', async () => {
    const { uploads, account, sent, left } = await moving();
    const session = sessionOf(await sent(whole));
    const taken = await uploads.claim(account, session);
    const gone = uploads.leave(account, never);
    await taken.release();
    await gone;
    expect(await left()).toEqual([]);
    uploads.stay(account);
    expect(await readFile((await uploads.claim(account, session)).path, 'utf8')).toBe(whole.toString());
  });
});

it('half of a form that a dead process was receiving is gone at the next start', async () => {
  const { uploads, folder } = await listening();
  const claimed = join(folder, 'uploads', 'claimed');
  const whole = await uploads.receive(
    'f',
    (async function* () {
      yield Buffer.from('whole');
    })(),
  );
  await writeFile(join(claimed, '00112233445566778899aabbccddeeff.part'), 'half');
  await uploads.stop();
  await uploads.start();
  expect((await readdir(claimed)).map((name) => join(claimed, name))).toEqual([whole.path]);
});

it('abandoned uploads are removed after their time, others stay', async () => {
  const { ana, create, patch, uploads, folder } = await listening();
  const old = (await create(ana, 4)).headers.get('location') ?? '';
  const fresh = (await create(ana, 4)).headers.get('location') ?? '';
  await patch(ana, fresh, 0, Buffer.from('ab'));
  const incoming = join(folder, 'uploads', 'incoming');
  const longAgo = new Date('2020-01-01');
  await utimes(join(incoming, sessionOf(old)), longAgo, longAgo);
  await utimes(join(incoming, `${sessionOf(old)}.json`), longAgo, longAgo);
  await utimes(join(incoming, `${sessionOf(fresh)}.json`), longAgo, longAgo);
  expect(await uploads.sweep()).toBe(2);
  expect((await readdir(incoming)).sort()).toEqual([sessionOf(fresh), `${sessionOf(fresh)}.json`].sort());
});

function type(boundary: string) {
  return { 'content-type': `multipart/form-data; boundary=${boundary}` };
}

function multipart(boundary: string, fields: Record<string, string>, name: string, filename: string, content: string) {
  const parts = Object.entries(fields).map(
    ([key, value]) => `--${boundary}\r\nContent-Disposition: form-data; name="${key}"\r\n\r\n${value}\r\n`,
  );
  const file = `--${boundary}\r\nContent-Disposition: form-data; name="${name}"; filename="${filename}"\r\nContent-Type: application/octet-stream\r\n\r\n${content}\r\n`;
  return Buffer.from(`${parts.join('')}${file}--${boundary}--\r\n`);
}

it('a file inside a form is taken by both of Galaxy’s upload calls', async () => {
  const { ana, history, jobs, folder } = await listening();
  const targets = JSON.stringify([{ destination: { type: 'hdas' }, elements: [{ src: 'files', ext: 'txt' }] }]);
  const viaFetch = multipart(
    'b1',
    { history_id: history, targets },
    'files_0|file_data',
    'in form.txt',
    'from a form\n',
  );
  const fetched = await ana.request('POST', '/api/tools/fetch', viaFetch, type('b1'));
  expect(fetched).toMatchObject({ status: 200, body: { outputs: [{ name: 'in form.txt', file_ext: 'txt' }] } });
  const inputs = JSON.stringify({
    file_type: 'txt',
    dbkey: 'hg19',
    'files_0|NAME': 'named',
    'files_0|type': 'upload_dataset',
  });
  const legacy = multipart(
    'b2',
    { history_id: history, tool_id: 'upload1', inputs },
    'files_0|file_data',
    'x',
    'second\n',
  );
  const made = await ana.request('POST', '/api/tools', legacy, type('b2'));
  expect(made.body).toMatchObject({
    outputs: [{ name: 'named', genome_build: 'hg19' }],
    jobs: [{ tool_id: 'upload1' }],
  });
  expect((await ana.get(`/api/datasets/${made.body.outputs[0].id}/display`)).text).toBe('second\n');
  const source = jobs.fetched[0]?.items[0]?.source;
  expect(source?.kind === 'file' && (await readFile(source.path, 'utf8'))).toBe('from a form\n');

  const broken = viaFetch.subarray(0, viaFetch.length - 20);
  const before = await readdir(join(folder, 'uploads', 'claimed'));
  expect((await ana.request('POST', '/api/tools/fetch', broken, type('b1'))).status).toBeGreaterThanOrEqual(400);
  expect(await readdir(join(folder, 'uploads', 'claimed'))).toEqual(before);
});

it('a form that is refused leaves no file behind', async () => {
  const { ana, history, folder } = await listening({ 'uploads.sizeMaxBytes': 100 });
  const claimed = join(folder, 'uploads', 'claimed');
  await writeFile(join(claimed, 'kept'), '');
  const unknown = multipart('b', { history_id: history, tool_id: 'nothing' }, 'files_0|file_data', 'x', 'y');
  expect((await ana.request('POST', '/api/tools', unknown, type('b'))).status).toBe(404);
  const targets = JSON.stringify([{ destination: { type: 'hdas' }, elements: [{ src: 'files' }] }]);
  const large = multipart('b', { history_id: history, targets }, 'files_0|file_data', 'x', 'y'.repeat(101));
  expect(await ana.request('POST', '/api/tools/fetch', large, type('b'))).toMatchObject({ status: 413 });
  expect(await readdir(claimed)).toEqual(['kept']);
});

it('pasted text becomes a dataset, with the wishes for its lines', async () => {
  const { ana, history, jobs } = await listening();
  const element = { src: 'pasted', paste_content: 'a b\nc d', space_to_tab: true, to_posix_lines: true, dbkey: 'hg19' };
  const body = {
    history_id: history,
    targets: [{ destination: { type: 'hdas' }, elements: [element] }],
    auto_decompress: true,
  };
  const made = await ana.post('/api/tools/fetch', body);
  expect(made.body.outputs).toMatchObject([{ name: 'Pasted Entry', state: 'ok' }]);
  expect(jobs.fetched[0]?.items[0]).toEqual({
    name: 'Pasted Entry',
    createdFrom: 'Pasted Entry',
    extension: 'auto',
    genomeBuild: 'hg19',
    toPosixLines: true,
    spaceToTab: true,
    autoDecompress: true,
    tags: [],
    source: { kind: 'text', text: 'a b\nc d' },
  });
  await ana.paste(history, 'x', { 'files_0|space_to_tab': 'Yes' });
  expect(jobs.fetched[1]?.items[0]).toMatchObject({ toPosixLines: true, spaceToTab: true, autoDecompress: false });
});

it('a datatype that does not exist is refused before anything is made or taken', async () => {
  const { ana, history, folder } = await listening();
  const targets = [
    {
      destination: { type: 'hdas' },
      elements: ['txt', 'beed'].map((ext) => ({ src: 'pasted', paste_content: 'x', ext })),
    },
  ];
  const refused = { status: 400, body: { err_msg: expect.stringContaining('no datatype "beed"') } };
  expect(await ana.post('/api/tools/fetch', { history_id: history, targets })).toMatchObject(refused);
  const fields = { history_id: history, tool_id: 'upload1', inputs: JSON.stringify({ file_type: 'beed' }) };
  const form = multipart('b', fields, 'files_0|file_data', 'x.bed', 'chr1');
  expect(await ana.request('POST', '/api/tools', form, type('b'))).toMatchObject(refused);
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toEqual([]);
  expect(await readdir(join(folder, 'uploads', 'claimed'))).toEqual([]);
});

it('a collection is there with the answer, before anything is in it; a wrong one makes nothing', async () => {
  const { ana, user, history } = await listening();
  const pasted = (name: string) => ({ src: 'pasted', paste_content: 'x', name });
  const elements = [{ name: 'one', elements: [pasted('forward'), pasted('reverse')] }];
  const targets = [{ destination: { type: 'hdca' }, collection_type: 'list:paired', name: 'pairs', elements }];
  const bob = await user('bob');
  expect((await bob.post('/api/tools/fetch', { history_id: history, targets })).status).toBeGreaterThanOrEqual(403);
  for (const wrong of [
    { collection_type: 'list' },
    { elements: [pasted('one')] },
    { elements: [elements[0], elements[0]] },
  ]) {
    const refused = await ana.post('/api/tools/fetch', { history_id: history, targets: [{ ...targets[0], ...wrong }] });
    expect(refused).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('collection') } });
  }
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toEqual([]);
  // As forms send it.
  const made = await ana.post('/api/tools/fetch', { history_id: history, targets: JSON.stringify(targets) });
  const state = { populated: false, populated_state: 'new', elements: [] };
  expect(made).toMatchObject({
    status: 200,
    body: {
      outputs: [{ history_content_type: 'dataset_collection' }],
      output_collections: [
        { ...state, hid: 1, name: 'pairs', collection_type: 'list:paired', output_name: 'collection0' },
      ],
      jobs: [{ tool_id: '__DATA_FETCH__' }],
      implicit_collections: [],
    },
  });
});

it('what is not offered is refused by name', async () => {
  const { ana, history } = await listening();
  const fetchWith = (element: object, destination: object = { type: 'hdas' }) =>
    ana.post('/api/tools/fetch', { history_id: history, targets: [{ destination, elements: [element] }] });
  for (const url of ['http://127.0.0.1/a.bed', 'http://[::1]/', 'http://localhost/a', 'http://10.0.0.1:8080/a']) {
    const refused = { status: 400, body: { err_msg: expect.stringContaining('in a private network') } };
    expect(await fetchWith({ src: 'url', url }), url).toMatchObject(refused);
    expect(await ana.paste(history, url), url).toMatchObject(refused);
  }
  expect((await ana.paste(history, 's3://bucket/x')).status).toBe(400);
  expect((await fetchWith({ src: 'ftp_import', ftp_path: 'x' })).status).toBe(501);
  const nameless = await fetchWith({ src: 'pasted', paste_content: 'x' }, { type: 'library' });
  expect(nameless).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('name') } });
  expect((await ana.post('/api/tools/fetch', { history_id: history, targets: [] })).status).toBe(400);
  expect((await ana.post('/api/tools/fetch', { history_id: history, targets: 'nonsense' })).status).toBe(400);
  expect((await fetchWith({ src: 'files' })).status).toBe(400);
  const deleted = await ana.delete(`/api/histories/${history}`);
  expect(deleted.status).toBe(200);
  expect((await fetchWith({ src: 'pasted', paste_content: 'x' })).status).toBe(409);
});

it('a client behind a proxy that lets only POST through names its methods in a header', async () => {
  const { ana, create, send, fetchTargets } = await listening();
  const location = (await create(ana, 5)).headers.get('location') ?? '';
  const named = (method: string, headers = {}, body?: Buffer) =>
    send(ana, 'POST', location, { 'x-http-method-override': method, ...headers }, body);
  const type = { 'content-type': 'application/offset+octet-stream' };
  expect((await named('PATCH', { ...type, 'upload-offset': '0' }, Buffer.from('by'))).status).toBe(204);
  expect((await named('HEAD')).headers.get('upload-offset')).toBe('2');
  expect((await named('patch', { ...type, 'upload-offset': '2' }, Buffer.from('tes'))).status).toBe(204);
  expect((await ana.post('/api/tools/fetch', fetchTargets(sessionOf(location)))).status).toBe(200);
  const other = (await create(ana, 5)).headers.get('location') ?? '';
  expect((await send(ana, 'POST', other, { 'x-http-method-override': 'DELETE' })).status).toBe(204);
  expect((await send(ana, 'HEAD', other, {})).status).toBe(404);
  // Nowhere else.
  const made = await ana.post('/api/histories', { name: 'kept' }, { 'x-http-method-override': 'DELETE' });
  expect(made).toMatchObject({ status: 200, body: { name: 'kept' } });
});
