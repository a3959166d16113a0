import { readdir, readFile, stat, utimes, writeFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Uploads } from '../../../../node/data/uploads/uploads.js';
import { accountHomeErrors } from '../../../../node/network/homes/home-errors.js';
import { blobErrors } from '../../../../protocol/blobs/errors.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { NO_UPLOAD_GUARDS } from '../../../fixtures/node/no-guards.js';
import { HANG_MS } from '../../../support/deadlines.js';

afterEach(closeTestApis);

const TUS = '/api/upload/resumable_upload';
const RESUMABLE = { 'tus-resumable': '1.0.0' };

/** Starts a test API on a real socket, because the TUS server reads the connection directly. */
async function startServer(change: Parameters<typeof openTestApi>[0] = {}) {
  const api = await openTestApi(change);
  const { url } = await api.server.start();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'uploads' })).body.id as string;
  const send = (caller: TestUser, method: string, path: string, headers: Record<string, string>, body?: Buffer) =>
    fetch(url + path, {
      method,
      headers: { ...RESUMABLE, ...(caller.key ? { 'x-api-key': caller.key } : {}), ...headers },
      ...(body ? { body: new Uint8Array(body) } : {}),
    });
  const create = (caller: TestUser, size: number, name = 'data.txt', path = TUS) =>
    send(caller, 'POST', path, {
      'upload-length': String(size),
      'upload-metadata': `filename ${Buffer.from(name).toString('base64')}`,
    });
  const patch = (caller: TestUser, at: string, offset: number, bytes: Buffer) =>
    send(
      caller,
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

function getSessionId(location: string | null): string {
  return location?.split('/').at(-1) ?? '';
}

it('a chunked upload resumes at its offset and becomes a dataset with identical content', async () => {
  const { ana, create, patch, send, fetchTargets, jobs } = await startServer();
  const bytes = Buffer.from('first piece, second piece\n');
  const created = await create(ana, bytes.length, 'reads.txt', `${TUS}/`);
  expect(created.status).toBe(201);
  const location = created.headers.get('location') ?? '';
  expect(location).toMatch(new RegExp(`^${TUS}/[0-9a-f]{32}$`));
  expect(created.headers.get('x-galaxy-node')).toContain('test node');

  expect((await patch(ana, location, 0, bytes.subarray(0, 12))).status).toBe(204);
  const early = await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)));
  expect(early).toMatchObject({ status: 409, body: { err_msg: expect.stringContaining('12 of 26 bytes') } });
  const head = await send(ana, 'HEAD', location, {});
  expect(head.headers.get('upload-offset')).toBe('12');
  expect((await patch(ana, location, 5, bytes.subarray(5))).status).toBe(409);
  expect((await patch(ana, location, 12, bytes.subarray(12))).status).toBe(204);

  const made = await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)));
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
  const again = await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)));
  expect(again).toMatchObject({ status: 404, body: { err_code: 404001 } });
});

it.each(['before', 'during'])('an account can move when an upload is interrupted %s the move', async (when) => {
  const { url, folder, ana, create, send, uploads } = await startServer();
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
  const received = () => readFile(join(folder, 'uploads', 'incoming', getSessionId(location)), 'utf8');
  await expect.poll(received, { timeout: HANG_MS }).toBe('first piece');
  // A drain does not wait for an upload that can resume.
  expect(uploads.underWay().left).toBe(0);

  if (when === 'before') sending.destroy();
  await uploads.leave(account, AbortSignal.timeout(HANG_MS));
  sending.destroy();

  uploads.stay(account);
  expect((await send(ana, 'HEAD', location, {})).headers.get('upload-offset')).toBe('11');
});

it('only the owner can query, write or use an upload', async () => {
  const { ana, user, anonymous, create, patch, send, fetchTargets } = await startServer();
  const bob = await user('bob');
  expect((await create(anonymous, 5)).status).toBe(403);
  const location = (await create(ana, 5)).headers.get('location') ?? '';
  expect((await send(bob, 'HEAD', location, {})).status).toBe(404);
  expect((await patch(bob, location, 0, Buffer.from('mine!'))).status).toBe(404);
  expect((await send(bob, 'DELETE', location, {})).status).toBe(404);
  expect((await patch(ana, location, 0, Buffer.from('mine!'))).status).toBe(204);
  const history = (await bob.post('/api/histories', { name: 'bobs' })).body.id;
  const stolen = await bob.post('/api/tools/fetch', { ...fetchTargets(getSessionId(location)), history_id: history });
  expect(stolen.status).toBe(404);
  expect((await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)))).status).toBe(200);
});

it('an upload can be used again after its job was rejected', async () => {
  const { ana, create, patch, fetchTargets, jobs } = await startServer();
  const location = (await create(ana, 5)).headers.get('location') ?? '';
  await patch(ana, location, 0, Buffer.from('bytes'));
  jobs.refusal = new Error('the queue is full');
  expect((await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)))).status).toBe(500);
  jobs.refusal = undefined;
  expect((await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)))).status).toBe(200);
});

it('accepts an upload without metadata, as tuspy sends it', async () => {
  const { ana, send, patch, fetchTargets } = await startServer();
  const created = await send(ana, 'POST', TUS, { 'upload-length': '3', 'upload-metadata': '' });
  expect(created.status).toBe(201);
  const location = created.headers.get('location') ?? '';
  await patch(ana, location, 0, Buffer.from('abc'));
  const made = await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location), { name: undefined }));
  expect(made.body.outputs).toMatchObject([{ name: 'up', file_size: 3 }]);
});

it('rejects a file over the size limit before any content is sent', async () => {
  const { ana, create } = await startServer({ 'uploads.sizeMaxBytes': 1000 });
  const rejected = await create(ana, 1001);
  expect([rejected.status, rejected.headers.get('tus-resumable')]).toEqual([413, '1.0.0']);
  expect(await rejected.json()).toEqual({
    err_msg: expect.stringContaining("The file exceeds this node's upload limit of 1000 bytes."),
    err_code: 413001,
  });
  expect((await create(ana, 1000)).status).toBe(201);
});

it('TUS errors use Galaxy’s error format, and HEAD errors have no body', async () => {
  const { ana, send, create } = await startServer();
  const location = (await create(ana, 10)).headers.get('location') ?? '';
  const wrongOffset = { 'upload-offset': '5', 'content-type': 'application/offset+octet-stream' };
  const rejected = await send(ana, 'PATCH', location, wrongOffset, Buffer.from('x'));
  expect([rejected.status, await rejected.json()]).toEqual([409, { err_msg: expect.any(String), err_code: 409001 }]);
  const noLength = await send(ana, 'POST', TUS, {});
  expect([noLength.status, ((await noLength.json()) as { err_code: number }).err_code]).toEqual([400, 400008]);
  const head = await send(ana, 'HEAD', `${TUS}/${'0'.repeat(32)}`, {});
  expect([head.status, await head.text()]).toEqual([404, '']);
});

it('rejects uploads while the disk is full, retains partial uploads and resumes when space is free', async () => {
  const { ana, create, patch, disk, history } = await startServer();
  const location = (await create(ana, 10)).headers.get('location') ?? '';
  await patch(ana, location, 0, Buffer.from('01234'));
  disk.free = 100;
  const rejected = await create(ana, 10);
  expect(rejected.status).toBe(507);
  expect(rejected.headers.get('content-type')).toMatch(/^application\/json/);
  expect(await rejected.json()).toEqual({
    err_msg: expect.stringContaining(
      'not have enough disk space for the upload (100 bytes free). It keeps 1000000 bytes free',
    ),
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

it('reserves an upload’s declared size against other resumable and form uploads until it is deleted', async () => {
  const { ana, user, create, send, disk, uploads } = await startServer({ 'uploads.sizeMaxBytes': 50_000_000 });
  const bob = await user('bob');
  disk.free = 83_000_000;
  // The requests are concurrent: each must see the space that earlier ones reserved.
  const responses = await Promise.all(Array.from({ length: 5 }, (_, n) => create(n % 2 ? ana : bob, 50_000_000)));
  const [begun, ...more] = responses.filter(({ status }) => status === 201);
  expect(more).toEqual([]);
  const rejected = responses.filter(({ status }) => status === 507);
  expect(rejected).toHaveLength(4);
  expect(await rejected[0]?.json()).toEqual({
    err_msg: expect.stringContaining('reserved for uploads in progress (50000000 bytes still expected)'),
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

it('limits the declared upload size per account, and restores reservations after a restart', async () => {
  const { ana, user, create, patch, fetchTargets, folder } = await startServer({ 'uploads.sizeMaxBytes': 1000 });
  const bob = await user('bob');
  const first = (await create(ana, 1000)).headers.get('location') ?? '';
  for (let n = 0; n < 3; n++) expect((await create(ana, 1000)).status).toBe(201);
  const rejected = await create(ana, 1);
  expect([rejected.status, await rejected.json()]).toEqual([
    429,
    {
      err_msg:
        'Your unfinished and unused uploads would total 4001 bytes, but the limit is 4000. Finish, use or remove some of your uploads first.',
      err_code: 429001,
    },
  ]);
  expect((await create(bob, 1000)).status).toBe(201);
  // Simulates a restart on the same folder, where 5000 declared bytes are still outstanding.
  const restarted = (free: number) =>
    new Uploads(
      { ...NO_UPLOAD_GUARDS, clock: systemClock, random: systemRandom, log: silentLogger, freeBytes: async () => free },
      { folder: join(folder, 'uploads'), sizeMaxBytes: 1000, minFreeBytes: 0 },
    );
  const form = async function* () {
    yield Buffer.from('x');
  };
  for (const [free, isAccepted] of [
    [4999, false],
    [5000, true],
  ] as const) {
    const again = restarted(free);
    await again.start();
    const received = again.receive('f', form());
    if (isAccepted) await (await received).release();
    else await expect(received).rejects.toMatchObject({ code: 'uploads/space-taken', data: { toCome: 5000 } });
    await again.stop();
  }
  // An upload no longer counts towards the limit once it has been used.
  await patch(ana, first, 0, Buffer.alloc(1000, 'x'));
  expect((await ana.post('/api/tools/fetch', fetchTargets(getSessionId(first)))).status).toBe(200);
  expect((await create(ana, 1000)).status).toBe(201);
});

it('a draining node rejects new uploads but lets those in progress finish', async () => {
  const { ana, create, patch, uploads } = await startServer();
  const location = (await create(ana, 4)).headers.get('location') ?? '';
  uploads.close('it is draining');
  const rejected = await create(ana, 4);
  expect([rejected.status, await rejected.text()]).toEqual([503, expect.stringContaining('draining')]);
  expect((await patch(ana, location, 0, Buffer.from('last'))).status).toBe(204);
  uploads.reopen();
  expect((await create(ana, 4)).status).toBe(201);
});

describe('moving uploads with their account to a new home node', () => {
  const never = new AbortController().signal;
  const whole = Buffer.from('every byte of it was acknowledged\n');

  async function setUpMove() {
    const api = await startServer();
    const account = (await api.ana.get('/api/users/current')).body.id as string;
    const sent = async (bytes: Buffer, size = bytes.length) => {
      const location = (await api.create(api.ana, size, 'reads.txt')).headers.get('location') ?? '';
      expect((await api.patch(api.ana, location, 0, bytes)).status).toBe(204);
      return location;
    };
    const left = () => readdir(join(api.folder, 'uploads', 'incoming'));
    return { ...api, account, sent, left };
  }

  it('a complete upload can be used once at the new home, with the same session id', async () => {
    const { uploads, account, sent, left, ana, fetchTargets, jobs } = await setUpMove();
    const session = getSessionId(await sent(whole));
    await uploads.leave(account, never);
    expect(await left()).toEqual([]);
    const meanwhile = await ana.post('/api/tools/fetch', fetchTargets(session));
    expect([meanwhile.status, meanwhile.body.err_msg]).toEqual([503, expect.stringContaining('being moved')]);
    // From this point the same node acts as the new home, with the same account log and blobs.
    uploads.stay(account);
    const responses = await Promise.all([1, 2].map(() => ana.post('/api/tools/fetch', fetchTargets(session))));
    expect(responses.map(({ status }) => status).sort()).toEqual([200, 404]);
    expect(jobs.fetched).toHaveLength(1);
    const id = responses.find(({ status }) => status === 200)?.body.outputs[0].id;
    expect((await ana.get(`/api/datasets/${id}/display?to_ext=data`)).text).toBe(whole.toString());
    expect((await ana.post('/api/tools/fetch', fetchTargets(session))).status).toBe(404);
  });

  it('fetches an upload only once for two concurrent requests', async () => {
    const { uploads, account, sent, core, folder } = await setUpMove();
    const session = getSessionId(await sent(whole));
    await uploads.leave(account, never);
    const { log, blobs } = core;
    const fetchedBlobs: string[] = [];
    const emptyBlobStore = {
      adopt: blobs.adopt.bind(blobs),
      path: blobs.path.bind(blobs),
      size: blobs.size.bind(blobs),
      has: () => false,
    };
    const next = new Uploads(
      {
        ...NO_UPLOAD_GUARDS,
        ...{ clock: systemClock, random: systemRandom, log: silentLogger },
        carrying: { log, blobs: emptyBlobStore, bringBlob: async (_account, blob) => void fetchedBlobs.push(blob) },
      },
      { folder: join(folder, 'next'), sizeMaxBytes: 1000, minFreeBytes: 0 },
    );
    await next.start();
    const claims = await Promise.allSettled([1, 2].map(() => next.claim(account, session)));
    await next.stop();
    expect(fetchedBlobs).toHaveLength(1);
    expect(claims.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    const rejected = claims.find(({ status }) => status === 'rejected');
    expect(rejected).toMatchObject({ reason: { code: 'uploads/not-found' } });
  });

  it('partial and empty uploads resume at their offsets', async () => {
    const { uploads, account, sent, create, send, patch, ana, user, fetchTargets } = await setUpMove();
    const half = await sent(whole.subarray(0, 10), whole.length);
    const empty = (await create(ana, 5)).headers.get('location') ?? '';
    await uploads.leave(account, never);
    expect((await patch(ana, half, 10, whole.subarray(10))).status).toBe(503);
    uploads.stay(account);
    expect((await send(await user('bob'), 'HEAD', half, {})).status).toBe(404);
    const asked = await send(ana, 'HEAD', half, {});
    expect([asked.status, asked.headers.get('upload-offset')]).toEqual([200, '10']);
    expect((await patch(ana, half, 10, whole.subarray(10))).status).toBe(204);
    expect((await ana.post('/api/tools/fetch', fetchTargets(getSessionId(half)))).status).toBe(200);
    expect((await patch(ana, empty, 0, Buffer.from('12345'))).status).toBe(204);
  });

  it('works on a full disk, because the file becomes a blob without being copied', async () => {
    const { uploads, account, sent, core, send, ana } = await setUpMove();
    const half = await sent(whole.subarray(0, 10), whole.length);
    core.blobs.put = () => Promise.reject(blobErrors('no-space', { needed: 10 }));
    await uploads.leave(account, never);
    const file = (await core.log.view(account)).get('upload', getSessionId(half))?.file;
    expect(core.blobs.size(file?.blob ?? '')).toBe(10);
    uploads.stay(account);
    expect((await send(ana, 'HEAD', half, {})).headers.get('upload-offset')).toBe('10');
  });

  it('an upload remains a usable file if the move times out while storing it as a blob', async () => {
    const { uploads, account, sent, core, left } = await setUpMove();
    const session = getSessionId(await sent(whole));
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

  it('an upload whose log entry could not be written survives a crash and moves at the next attempt', async () => {
    const { uploads, account, sent, core, folder, left, ana, fetchTargets, send, patch } = await setUpMove();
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
        ...NO_UPLOAD_GUARDS,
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
      const targets = fetchTargets(getSessionId(one));
      expect((await ana.post('/api/tools/fetch', targets)).status).toBe(200);
      expect((await ana.post('/api/tools/fetch', targets)).status).toBe(404);
    }
  });

  it('a claim during the move waits, then fails if the account moved and succeeds if it stayed', async () => {
    const { uploads, account, sent, core, folder } = await setUpMove();
    const session = getSessionId(await sent(whole));
    let settle = (_error?: Error) => {};
    const asked: string[] = [];
    const whenHere = (caller: string) =>
      new Promise<void>((resolve, reject) => {
        asked.push(caller);
        settle = (error) => (error ? reject(error) : resolve());
      });
    const bringBlob = () => Promise.reject(new Error('nobody has it'));
    const own = new Uploads(
      {
        ...NO_UPLOAD_GUARDS,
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

  it('cuts a slow chunk short with success, and moves the content received so far', async () => {
    const { uploads, account, create, ana, url, send, folder } = await setUpMove();
    const location = (await create(ana, 100)).headers.get('location') ?? '';
    const headers = {
      ...RESUMABLE,
      'x-api-key': ana.key as string,
      'upload-offset': '0',
      'content-type': 'application/offset+octet-stream',
    };
    const sending = request(url + location, { method: 'PATCH', headers });
    const answered = new Promise<IncomingMessage>((resolve) => sending.on('error', () => {}).once('response', resolve));
    sending.write('0123456789');
    const file = join(folder, 'uploads', 'incoming', getSessionId(location));
    // Check the file directly, because a HEAD request would abort the transfer.
    await vi.waitFor(async () => expect((await stat(file)).size).toBe(10), { timeout: HANG_MS });
    await uploads.leave(account, never);
    expect(await answered).toMatchObject({ statusCode: 204, headers: { 'upload-offset': '10' } });
    sending.destroy();
    uploads.stay(account);
    expect((await send(ana, 'HEAD', location, {})).headers.get('upload-offset')).toBe('10');
  });

  it('lets a request that has claimed one file claim the next, although the move has begun', async () => {
    const { uploads, account, sent, left } = await setUpMove();
    const [first, second] = [getSessionId(await sent(whole)), getSessionId(await sent(whole))];
    const files = [await uploads.claim(account, first)];
    const gone = uploads.leave(account, never);
    files.push(await uploads.claim(account, second));
    for (const file of files) await file.release();
    await gone;
    expect(await left()).toEqual([]);
  });

  it('waits for a claimed upload, and moves it if the claim is released', async () => {
    const { uploads, account, sent, left } = await setUpMove();
    const session = getSessionId(await sent(whole));
    const claimed = await uploads.claim(account, session);
    const gone = uploads.leave(account, never);
    await claimed.release();
    await gone;
    expect(await left()).toEqual([]);
    uploads.stay(account);
    expect(await readFile((await uploads.claim(account, session)).path, 'utf8')).toBe(whole.toString());
  });
});

it('deletes a partial form upload left by a crash at the next start', async () => {
  const { uploads, folder } = await startServer();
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

it('deletes only the abandoned uploads that have expired', async () => {
  const { ana, create, patch, uploads, folder } = await startServer();
  const old = (await create(ana, 4)).headers.get('location') ?? '';
  const fresh = (await create(ana, 4)).headers.get('location') ?? '';
  await patch(ana, fresh, 0, Buffer.from('ab'));
  const incoming = join(folder, 'uploads', 'incoming');
  const longAgo = new Date('2020-01-01');
  await utimes(join(incoming, getSessionId(old)), longAgo, longAgo);
  await utimes(join(incoming, `${getSessionId(old)}.json`), longAgo, longAgo);
  await utimes(join(incoming, `${getSessionId(fresh)}.json`), longAgo, longAgo);
  expect(await uploads.sweep()).toBe(2);
  expect((await readdir(incoming)).sort()).toEqual([getSessionId(fresh), `${getSessionId(fresh)}.json`].sort());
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

it('both of Galaxy’s upload endpoints accept a file in a multipart form', async () => {
  const { ana, history, jobs, folder } = await startServer();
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
  const created = await ana.request('POST', '/api/tools', legacy, type('b2'));
  expect(created.body).toMatchObject({
    outputs: [{ name: 'named', genome_build: 'hg19' }],
    jobs: [{ tool_id: 'upload1' }],
  });
  expect((await ana.get(`/api/datasets/${created.body.outputs[0].id}/display`)).text).toBe('second\n');
  const source = jobs.fetched[0]?.items[0]?.source;
  expect(source?.kind === 'file' && (await readFile(source.path, 'utf8'))).toBe('from a form\n');

  const broken = viaFetch.subarray(0, viaFetch.length - 20);
  const before = await readdir(join(folder, 'uploads', 'claimed'));
  expect((await ana.request('POST', '/api/tools/fetch', broken, type('b1'))).status).toBeGreaterThanOrEqual(400);
  expect(await readdir(join(folder, 'uploads', 'claimed'))).toEqual(before);
});

it('a rejected form leaves no file behind', async () => {
  const { ana, history, folder } = await startServer({ 'uploads.sizeMaxBytes': 100 });
  const claimed = join(folder, 'uploads', 'claimed');
  await writeFile(join(claimed, 'kept'), '');
  const unknown = multipart('b', { history_id: history, tool_id: 'nothing' }, 'files_0|file_data', 'x', 'y');
  expect((await ana.request('POST', '/api/tools', unknown, type('b'))).status).toBe(404);
  const targets = JSON.stringify([{ destination: { type: 'hdas' }, elements: [{ src: 'files' }] }]);
  const large = multipart('b', { history_id: history, targets }, 'files_0|file_data', 'x', 'y'.repeat(101));
  expect(await ana.request('POST', '/api/tools/fetch', large, type('b'))).toMatchObject({ status: 413 });
  expect(await readdir(claimed)).toEqual(['kept']);
});

it('pasted text becomes a dataset with the requested line conversion options', async () => {
  const { ana, history, jobs } = await startServer();
  const element = { src: 'pasted', paste_content: 'a b\nc d', space_to_tab: true, to_posix_lines: true, dbkey: 'hg19' };
  const body = {
    history_id: history,
    targets: [{ destination: { type: 'hdas' }, elements: [element] }],
    auto_decompress: true,
  };
  const created = await ana.post('/api/tools/fetch', body);
  expect(created.body.outputs).toMatchObject([{ name: 'Pasted Entry', state: 'ok' }]);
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

it('rejects an unknown datatype without creating datasets or retaining files', async () => {
  const { ana, history, folder } = await startServer();
  const targets = [
    {
      destination: { type: 'hdas' },
      elements: ['txt', 'beed'].map((ext) => ({ src: 'pasted', paste_content: 'x', ext })),
    },
  ];
  const rejected = { status: 400, body: { err_msg: expect.stringContaining('no datatype "beed"') } };
  expect(await ana.post('/api/tools/fetch', { history_id: history, targets })).toMatchObject(rejected);
  const fields = { history_id: history, tool_id: 'upload1', inputs: JSON.stringify({ file_type: 'beed' }) };
  const form = multipart('b', fields, 'files_0|file_data', 'x.bed', 'chr1');
  expect(await ana.request('POST', '/api/tools', form, type('b'))).toMatchObject(rejected);
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toEqual([]);
  expect(await readdir(join(folder, 'uploads', 'claimed'))).toEqual([]);
});

it('a collection upload returns an unpopulated collection, and an invalid one creates nothing', async () => {
  const { ana, user, history } = await startServer();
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
    const rejected = await ana.post('/api/tools/fetch', {
      history_id: history,
      targets: [{ ...targets[0], ...wrong }],
    });
    expect(rejected).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('collection') } });
  }
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toEqual([]);
  // Forms send `targets` as a JSON string.
  const created = await ana.post('/api/tools/fetch', { history_id: history, targets: JSON.stringify(targets) });
  const state = { populated: false, populated_state: 'new', elements: [] };
  expect(created).toMatchObject({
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

it('rejects unsupported or invalid upload sources and targets', async () => {
  const { ana, history } = await startServer();
  const fetchWith = (element: object, destination: object = { type: 'hdas' }) =>
    ana.post('/api/tools/fetch', { history_id: history, targets: [{ destination, elements: [element] }] });
  for (const url of ['http://127.0.0.1/a.bed', 'http://[::1]/', 'http://localhost/a', 'http://10.0.0.1:8080/a']) {
    const rejected = { status: 400, body: { err_msg: expect.stringContaining('in a private network') } };
    expect(await fetchWith({ src: 'url', url }), url).toMatchObject(rejected);
    expect(await ana.paste(history, url), url).toMatchObject(rejected);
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

it('TUS endpoints honour X-HTTP-Method-Override, for proxies that allow only POST', async () => {
  const { ana, create, send, fetchTargets } = await startServer();
  const location = (await create(ana, 5)).headers.get('location') ?? '';
  const named = (method: string, headers = {}, body?: Buffer) =>
    send(ana, 'POST', location, { 'x-http-method-override': method, ...headers }, body);
  const type = { 'content-type': 'application/offset+octet-stream' };
  expect((await named('PATCH', { ...type, 'upload-offset': '0' }, Buffer.from('by'))).status).toBe(204);
  expect((await named('HEAD')).headers.get('upload-offset')).toBe('2');
  expect((await named('patch', { ...type, 'upload-offset': '2' }, Buffer.from('tes'))).status).toBe(204);
  expect((await ana.post('/api/tools/fetch', fetchTargets(getSessionId(location)))).status).toBe(200);
  const other = (await create(ana, 5)).headers.get('location') ?? '';
  expect((await send(ana, 'POST', other, { 'x-http-method-override': 'DELETE' })).status).toBe(204);
  expect((await send(ana, 'HEAD', other, {})).status).toBe(404);
  // Other endpoints ignore the header.
  const created = await ana.post('/api/histories', { name: 'kept' }, { 'x-http-method-override': 'DELETE' });
  expect(created).toMatchObject({ status: 200, body: { name: 'kept' } });
});

it('numbers the elements of a fetched collection before the datasets of later jobs', async () => {
  const api = await openTestApi();
  api.jobs.endsUploads = false;
  const ana = await api.user('ana');
  const history_id = (await ana.post('/api/histories', {})).body.id;
  const elements = ['a', 'b'].map((name) => ({ name, src: 'pasted', paste_content: name }));
  await ana.post('/api/tools/fetch', {
    history_id,
    targets: [{ destination: { type: 'hdca' }, collection_type: 'list', elements }],
  });
  expect((await ana.paste(history_id, 'later')).body.outputs[0].hid).toBe(4);
});
