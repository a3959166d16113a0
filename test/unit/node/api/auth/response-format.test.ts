import { connect } from 'node:net';
import { duplexPair } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { reads } from '../../../../../node/api/http/route-rules.js';
import { defineErrors } from '../../../../../protocol/runtime/errors.js';
import { type AuthFixture, MASTER_KEY, openAuthFixture } from '../../../../fixtures/node/api/auth/auth-fixture.js';

const errors = defineErrors('test-api', {
  busy: { kind: 'unavailable', say: 'Busy with {what}.', mend: 'Wait.' },
  full: { kind: 'no-space', say: 'The disk is full.', mend: '' },
  broken: { kind: 'internal', say: 'The secret is {secret}.', mend: '' },
});

let fixture: AuthFixture;
const headers = { 'x-api-key': MASTER_KEY };

beforeAll(async () => {
  fixture = await openAuthFixture({
    options: { name: 'Universität Uppsala' },
    server: {
      routes: [
        (app) => {
          app.get('/api/test/busy', reads(), async () => Promise.reject(errors('busy', { what: 'a test' })));
          app.get('/api/test/full', reads(), async () => Promise.reject(errors('full')));
          app.get('/api/test/broken', reads(), async () => Promise.reject(errors('broken', { secret: 'hunter2' })));
          app.get('/api/test/bug', reads(), async () =>
            Promise.reject(new Error('/home/ada/secret is not a function')),
          );
          app.post('/api/test/echo', async (request) => ({ body: request.body ?? null }));
        },
      ],
    },
  });
});
afterAll(() => fixture.close());

describe('errors in Galaxy’s format', () => {
  it.each([
    ['GET', '/api/nonsense', 404, 404001],
    ['GET', '/api', 404, 404001],
    ['POST', '/nonsense', 404, 404001],
    ['GET', '/api/forms', 501, 501001],
    ['POST', '/api/chat', 501, 501001],
    ['GET', '/api/chat/history', 501, 501001],
    ['GET', '/api/users/xyz', 400, 400009],
    ['GET', '/api/users/0123456789abcdef', 404, 404001],
    ['GET', '/api/users/0123456789ABCDEF', 400, 400009],
    ['GET', '/api/users?limit=many', 400, 400008],
    ['GET', '/api/datatypes/nonsense', 404, 404001],
    ['GET', '/api/users/%00', 400, 400009],
    ['GET', '/api/users/%zz', 400, 400008],
    ['GET', '/api/test/busy', 503, 503001],
    ['GET', '/api/test/full', 507, 507001],
    ['GET', '/api/test/bug', 500, 500001],
    ['POST', '/user/reset_password', 501, 501001],
  ] as const)('%s %s: %i, %i', async (method, url, status, code) => {
    const response = await fixture.inject({ method, url, headers });
    expect(response.headers['content-type']).toMatch(/^application\/json/);
    expect([response.statusCode, response.json().err_code]).toEqual([status, code]);
    expect(response.json().err_msg).toMatch(/\S/);
    expect(response.headers['x-galaxy-node']).toBe(`Universit?t Uppsala (${fixture.peerId})`);
  });

  it('a temporary error includes Retry-After', async () => {
    const response = await fixture.inject({ method: 'GET', url: '/api/test/busy' });
    expect(response.headers['retry-after']).toBe('5');
    expect(response.json().err_msg).toBe('Busy with a test. Wait.');
  });

  it('an internal error is logged, and its details are not sent to the client', async () => {
    for (const url of ['/api/test/bug', '/api/test/broken']) {
      const response = await fixture.inject({ method: 'GET', url });
      expect(response.statusCode).toBe(500);
      expect(response.body).not.toMatch(/secret|hunter2/);
    }
    expect(fixture.logged.filter((line) => line.startsWith('request failed'))).toHaveLength(3);
  });

  it.each([
    ['{"a":', 'application/json'],
    ['{"__proto__": {"admin": true}}', 'application/json'],
    ['a=1', 'application/x-unknown'],
  ])('a body of %s as %s is rejected with a reason', async (payload, type) => {
    const sent = { method: 'POST' as const, url: '/api/test/echo', payload, headers: { 'content-type': type } };
    const response = await fixture.inject(sent);
    expect([response.statusCode, response.json().err_code]).toEqual([400, 400008]);
  });

  it('an empty JSON body is treated as absent', async () => {
    const sent = {
      method: 'POST' as const,
      url: '/api/test/echo',
      payload: '',
      headers: { 'content-type': 'application/json' },
    };
    expect((await fixture.inject(sent)).json()).toEqual({ body: null });
  });

  it('a body over the limit is rejected', async () => {
    const payload = JSON.stringify({ a: 'x'.repeat(17 * 2 ** 20) });
    const sent = {
      method: 'POST' as const,
      url: '/api/test/echo',
      payload,
      headers: { 'content-type': 'application/json' },
    };
    const response = await fixture.inject(sent);
    expect([response.statusCode, response.json().err_code]).toEqual([413, 413001]);
  });
});

describe('the client’s start-up requests', () => {
  it('return responses in the expected format', async () => {
    const json = async (url: string) => (await fixture.inject({ method: 'GET', url })).json();
    expect(await json('/api/version')).toEqual({ version_major: '26.1', version_minor: '2', extra: {} });
    expect(await json('/api/configuration')).toMatchObject({ brand: 'Universität Uppsala', require_login: true });
    expect((await json('/api/genomes'))[0]).toEqual(['unspecified (?)', '?']);
    for (const path of ['unprivileged_tools', 'object_stores?selectable=true', 'entry_points?running=true']) {
      expect([path, await json(`/api/${path}`)]).toEqual([path, []]);
    }
    expect(await json('/api/webhooks')).toMatchObject([
      { id: 'node-status', type: ['masthead'] },
      { id: 'node-manual' },
    ]);
    expect(await json('/api/notifications/status')).toEqual({
      total_unread_count: 0,
      notifications: [],
      broadcasts: [],
    });
  });

  it('return datatypes as names, details and class mappings', async () => {
    const json = async (url: string) => (await fixture.inject({ method: 'GET', url })).json();
    expect(await json('/api/datatypes')).toEqual(['bed', 'txt']);
    expect(await json('/api/datatypes?upload_only=False')).toEqual(['bed', 'data', 'txt']);
    expect((await json('/api/datatypes?extension_only=false'))[0]).toMatchObject({
      extension: 'bed',
      display_in_upload: true,
    });
    const { datatypes_mapping } = await json('/api/datatypes/types_and_mapping?upload_only=false');
    expect(datatypes_mapping.ext_to_class_name.bed).toBe('galaxy.datatypes.interval.Bed');
    expect(Object.keys(datatypes_mapping.class_to_classes['galaxy.datatypes.interval.Bed'])).toEqual([
      'galaxy.datatypes.interval.Bed',
      'galaxy.datatypes.data.Text',
      'galaxy.datatypes.data.Data',
    ]);
    expect(await json('/api/datatypes/edam_formats')).toMatchObject({ txt: 'format_1915' });
    expect(await json('/api/datatypes/txt')).toMatchObject({ extension: 'txt' });
  });

  it('decode ids only for administrators', async () => {
    const url = '/api/configuration/decode/0123456789abcdef';
    expect((await fixture.inject({ method: 'GET', url })).json().err_code).toBe(403001);
    expect((await fixture.inject({ method: 'GET', url, headers })).json()).toEqual({ decoded_id: '0123456789abcdef' });
  });

  it('encode a number as an id, and decode it with or without a folder’s prefix', async () => {
    const json = async (path: string) =>
      (await fixture.inject({ method: 'GET', url: `/api/configuration/${path}`, headers })).json();
    const { encoded_id: id } = await json('encode/42');
    for (const prefix of ['', 'F']) expect(await json(`decode/${prefix}${id}`)).toEqual({ decoded_id: 42 });
    expect(await json('encode/9999999999')).toMatchObject({ err_code: 400009 });
  });

  it('may be framed only by the same origin', async () => {
    expect((await fixture.inject({ method: 'GET', url: '/api/version' })).headers['x-frame-options']).toBe(
      'SAMEORIGIN',
    );
  });
});

describe('connections', () => {
  it('reports a port that is already in use', async () => {
    const { port } = await fixture.server.start();
    const second = await openAuthFixture({ server: { listen: `127.0.0.1:${port}` } });
    await expect(second.server.start()).rejects.toMatchObject({ code: 'http/port-taken' });
    await second.close();
    const address = fixture.server.httpServer.address();
    expect(address).toMatchObject({ port });
  });

  it('responds to non-HTTP data with a Galaxy-format error', async () => {
    const { port } = fixture.server.httpServer.address() as { port: number };
    const socket = connect(port, '127.0.0.1').setEncoding('utf8');
    socket.write('NONSENSE\r\n\r\n');
    let text = '';
    for await (const chunk of socket) text += chunk;
    expect(text).toMatch(/^HTTP\/1\.1 400 /);
    expect(text).toContain('"err_code":400008');
  });

  it('serves a request over any duplex stream', async () => {
    const [ours, theirs] = duplexPair();
    fixture.server.httpServer.emit('connection', theirs);
    ours.setEncoding('utf8').write('GET /api/version HTTP/1.1\r\nHost: net.example\r\nConnection: close\r\n\r\n');
    let text = '';
    for await (const chunk of ours) text += chunk;
    expect(text).toMatch(/^HTTP\/1\.1 200 /);
    expect(text).toContain('"version_major":"26.1"');
  });
});
