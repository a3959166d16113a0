import { fastify } from 'fastify';
import { describe, expect, it } from 'vitest';
import { noteForwardedRequests } from '../../../../node/api/http/forwarded-requests.js';
import { type AddressOptions, explainReachability, Reachability } from '../../../../node/remote/reachability.js';
import { MemoryStore } from '../../../support/memory-store.js';

const LAPTOP: AddressOptions = { listen: '127.0.0.1:8080', publicUrl: null, trustedProxies: [] };
const ALONE = { isMember: false, wasForwardedTo: false };
const logger = { info: () => {}, warn: () => {} };
const open = (store: MemoryStore) => Reachability.open({ store, isMember: () => false, logger }, LAPTOP);

describe('the reachability of a node', () => {
  it.each([{}, { listen: '[::1]:8080' }, { publicUrl: 'listen' }, { publicUrl: 'http://localhost:8080' }])(
    'is absent on a laptop with %j',
    (options) => expect(explainReachability({ ...LAPTOP, ...options }, ALONE)).toBeUndefined(),
  );

  it.each([
    [{}, { isMember: true }, 'is a member of a network'],
    [{ listen: '0.0.0.0:8080' }, {}, 'listens on 0.0.0.0:8080'],
    [{ publicUrl: 'https://galaxy.example.org' }, {}, 'has a public URL'],
    [{ trustedProxies: ['127.0.0.1/32'] }, {}, 'has trusted proxies'],
    [{}, { wasForwardedTo: true }, 'has received a request through a proxy'],
  ])('follows from %j and %j', (options, state, reason) => {
    expect(explainReachability({ ...LAPTOP, ...options }, { ...ALONE, ...state })).toBe(reason);
  });

  it('begins before the first forwarded request is served, and survives a restart', async () => {
    const store = new MemoryStore();
    const reachability = await open(store);
    const app = fastify().get('/', async () => reachability.isReachable);
    noteForwardedRequests(reachability)(app, undefined as never);
    expect((await app.inject('/')).json()).toBe(false);
    expect((await app.inject({ url: '/', headers: { 'X-Forwarded-For': '192.0.2.1' } })).json()).toBe(true);
    expect((await open(store)).isReachable).toBe(true);
  });

  it('holds while the disk fails, and is stored at the next forwarded request', async () => {
    const store = new MemoryStore();
    const reachability = await open(store);
    store.failure = new Error('the disk is full');
    await reachability.noteRequest({ via: '1.1 proxy' });
    expect(reachability.isReachable).toBe(true);
    store.failure = undefined;
    await reachability.noteRequest({ via: '1.1 proxy' });
    expect((await open(store)).isReachable).toBe(true);
  });
});
