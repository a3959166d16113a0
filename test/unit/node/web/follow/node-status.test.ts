import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ReplicaHolder } from '../../../../../node/network/replication/holders.js';
import { buildNodeStatusPeerEntries } from '../../../../../node/status/peer-entries.js';
import type { PeerStatus } from '../../../../../protocol/calls/register.js';
import {
  ACCEPT_JSON_HEADERS,
  type MemberApiFixture,
  openMemberApi,
} from '../../../../fixtures/node/web/follow/member-api.js';
import type { InProcessBrowser } from '../../../../support/browser.js';

let fixture: MemberApiFixture;
let browser: InProcessBrowser;
let account: string;

beforeEach(async () => {
  fixture = await openMemberApi();
  browser = fixture.browser();
  account = await fixture.signUp(browser);
  for (const name of ['galaxyhandoff', 'galaxyhandoffdue']) browser.cookies.delete(name);
});
afterEach(() => fixture.close());

const get = (url: string, from = browser) => from.send({ method: 'GET', url, headers: ACCEPT_JSON_HEADERS });

const holder = (peer: string, domain: string, kind: ReplicaHolder['kind'] = 'node'): ReplicaHolder => ({
  peer,
  domain,
  kind,
  capacityBytes: 100,
  freeBytes: 50,
  serving: true,
  connected: peer !== 'b',
  reachable: true,
});
const peerStatus = (peerId: string): PeerStatus => ({
  peerId,
  state: 'serving',
  routable: true,
  addresses: [],
  publicUrl: 'https://freiburg.example',
  capacityBytes: 100,
  freeBytes: 50,
  slots: 4,
  queued: 0,
  running: 2,
});

describe('the node status report', () => {
  it('requires sign-in', async () => {
    expect((await get('/api/node/status', fixture.browser())).statusCode).toBe(403);
    expect((await get('/api/node/datasets', fixture.browser())).statusCode).toBe(403);
  });

  it('includes copies, jobs and disk usage, and no network for a standalone node', async () => {
    fixture.clock.advance(61_000);
    const report = (await get('/api/node/status')).json();
    expect(report).toMatchObject({
      node: { name: 'Uppsala University', state: 'serving', uptimeSeconds: 61, url: 'https://uppsala.example' },
      network: null,
      peers: [],
      jobs: { queued: 1, running: 1, slots: 2 },
      copies: {
        wanted: 2,
        paused: false,
        accepted: { objects: 4, bytes: 4000 },
        safe: { objects: 3, bytes: 3000 },
        atRisk: { objects: 1, bytes: 1000, oldestAgeMs: 5000 },
        logEntriesAtRisk: 7,
      },
      disk: { objects: 4, bytes: 4000, freeBytes: 10_000 },
      drain: null,
      waitingElsewhere: [],
    });
  });

  it('lists peers for all users, with load and addresses only for administrators', async () => {
    const load = { slots: 4, freeSlots: 1, running: 2, queued: 0, atRiskBytes: 7 };
    const heartbeat = { state: 'serving' as const, ...load, freeBytes: 900, ageMs: 4000 };
    fixture.facts.network = {
      name: 'eosc',
      url: 'https://net.example',
      registered: false,
      heardAt: fixture.clock.now() - 3000,
      problem: 'the clock is off',
      reachable: { ok: true, reason: 'fetched and signed' },
      holders: [holder('b', 'Freiburg'), holder('c', 'the main repository', 'repository'), holder('a', 'Brno')],
      statuses: [peerStatus('b')],
      livenessOf: (peer) => (peer === 'b' ? 'alive' : undefined),
      memberStatusOf: (peer) => (peer === 'b' ? 'serving' : 'unknown'),
      heartbeatOf: (peer) => (peer === 'b' ? heartbeat : undefined),
    };
    fixture.facts.missingChanges.set(account, [{ place: { is: 'down', node: 'Brno' }, changes: 3, things: undefined }]);
    const report = (await get('/api/node/status')).json();
    expect(report.network).toEqual({
      name: 'eosc',
      url: 'https://net.example',
      registered: false,
      heardAgoMs: 3000,
      problem: 'the clock is off',
      reachable: { ok: true, reason: 'fetched and signed' },
    });
    const near = { onDemand: false };
    expect(report.peers).toEqual([
      {
        name: 'the main repository',
        kind: 'repository',
        status: 'serving',
        state: 'serving',
        connected: true,
        liveness: 'alive',
        ...near,
      },
      { name: 'Brno', kind: 'node', status: 'unknown', state: 'unknown', connected: true, liveness: null, ...near },
      {
        name: 'Freiburg',
        kind: 'node',
        status: 'serving',
        state: 'serving',
        connected: false,
        liveness: 'alive',
        onDemand: true,
      },
    ]);
    expect(report.waitingElsewhere).toEqual([{ name: 'Brno', changes: 3, what: '3 changes', until: 'Brno is back' }]);
    await fixture.accounts.grantAdmin(account);
    const [, brno, freiburg] = (await get('/api/node/status')).json().peers;
    expect([brno.heartbeat, freiburg.heartbeat]).toEqual([null, heartbeat]);
    expect(freiburg.details).toMatchObject({
      peerId: 'b',
      publicUrl: 'https://freiburg.example',
      slots: 4,
      running: 2,
    });
  });

  it('lists at most 1000 peers', () => {
    const holders = Array.from({ length: 1500 }, (_, n) => holder(String(n), `institution ${n}`));
    expect(
      buildNodeStatusPeerEntries(
        { holders, statuses: [], memberStatusOf: () => 'unknown', heartbeatOf: () => undefined },
        false,
      ),
    ).toHaveLength(1000);
  });
});

describe('the user’s datasets', () => {
  const ids = ['1111111111111111', '2222222222222222'] as const;
  beforeEach(async () => {
    const history = '3333333333333333';
    await fixture.append(account, 'history.created', { id: history, name: 'work', createdAt: fixture.clock.now() });
    await fixture.append(account, 'account.updated', { id: account, currentHistory: history });
    for (const [index, id] of ids.entries()) {
      const file = { role: 'primary', path: 'primary', blob: 'b'.repeat(40), size: 100 };
      await fixture.append(account, 'dataset.created', {
        id,
        history,
        hid: index + 1,
        uuid: id,
        createdAt: fixture.clock.now(),
        name: `dataset ${index + 1}`,
        extension: 'txt',
        content: {
          state: 'ok',
          extension: 'txt',
          files: [file],
          size: 100,
          peek: '',
          blurb: '',
          info: '',
          metadata: {},
        },
      });
    }
  });

  it('are listed newest first, with their holders', async () => {
    fixture.facts.durability = {
      state: 'safe',
      holders: [{ peer: 'b', name: 'Freiburg', confirmedAt: 5 }],
      copies: 1,
    };
    const { name, items } = (await get('/api/node/datasets')).json();
    expect(name).toBe('work');
    expect(items.map(({ hid }: { hid: number }) => hid)).toEqual([2, 1]);
    expect(items[0]).toEqual({
      id: ids[1],
      hid: 2,
      name: 'dataset 2',
      extension: 'txt',
      bytes: 100,
      state: 'safe',
      holders: [{ name: 'Freiburg', confirmedAt: 5 }],
      copies: 1,
    });
    expect((await get(`/api/node/datasets/${ids[0]}`)).json()).toMatchObject({ id: ids[0], state: 'safe', copies: 1 });
  });

  it('are hidden from other users', async () => {
    const bob = fixture.browser();
    await fixture.signUp(bob, { email: 'bob@example.org', username: 'bob', password: 'another horse' });
    expect((await get(`/api/node/datasets/${ids[0]}`, bob)).statusCode).toBe(404);
    expect((await get('/api/node/datasets/nonsense')).json().err_code).toBe(400009);
    expect((await get('/api/node/datasets', bob)).json().items).toEqual([]);
  });
});

describe('the page /node', () => {
  it('is served with its script and stylesheet, which browsers must revalidate', async () => {
    const page = await fixture.inject({ method: 'GET', url: '/node' });
    expect([page.statusCode, page.headers['content-type']]).toEqual([200, 'text/html; charset=utf-8']);
    expect(page.headers['x-frame-options']).toBe('SAMEORIGIN');
    for (const [, path] of page.body.matchAll(/(?:src|href)="(\/static\/galaxy-node\/[^"]+)"/g)) {
      const file = await fixture.inject({ method: 'GET', url: path as string });
      expect([path, file.statusCode, file.headers['cache-control']]).toEqual([path, 200, 'public, no-cache']);
    }
  });
});
