/** Changing options on a running coordinator. Options about node liveness are tested in network.test.ts. */

import { createHash } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { type CoordinatorServers, createCoordinatorServers } from '../../../coordinator/app/adapters.js';
import { type CoordinatorCore, createCoordinatorCore } from '../../../coordinator/app/core.js';
import { inviteNode } from '../../../coordinator/app/operator.js';
import { CoordinatorRoleAndListTracker } from '../../../coordinator/directory/seat.js';
import { CoordinatorHttpServer } from '../../../coordinator/http/server.js';
import { COORDINATOR_OPTIONS, type CoordinatorOptions } from '../../../coordinator/options.js';
import { StandbyChangeFeeds } from '../../../coordinator/standby/feed.js';
import { openBlobStore } from '../../../protocol/blobs/blob-store.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { ReloadableConfig } from '../../../protocol/runtime/config/live-options.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { ServiceLifecycleManager } from '../../../protocol/runtime/lifecycle.js';
import { createLogger } from '../../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost } from '../../../protocol/runtime/p2p/create-host.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { testOptions } from '../../fixtures/coordinator/support.js';
import { MemoryStore, MemoryStoreRows } from '../../support/memory-store.js';
import { createUnstoredGate } from '../../support/open-guards.js';
import { scratchFolder } from '../../support/processes.js';

const DAY_MS = 86_400_000;
const scratch = scratchFolder();
const lines: string[] = [];
const log = createLogger({ level: 'warn', name: 'test', output: { write: (line) => lines.push(line) } });
const lifecycle = new ServiceLifecycleManager({ log });
const options = testOptions(scratch.path, { logLevel: 'warn' });
const live = new ReloadableConfig({ log, clock }, COORDINATOR_OPTIONS, options);
const set = (name: keyof CoordinatorOptions, value: unknown) => live.set(name, value);
let core: CoordinatorCore;
let adapters: CoordinatorServers;
let gateway: unknown;

beforeAll(async () => {
  const key = await NodeKey.generate();
  const info = {
    kind: 'coordinator',
    peerId: key.peerId,
    storeId: 'a'.repeat(32),
    createdAt: '2025-01-01T00:00:00Z',
  } as const;
  const folder = DataFolder.create(scratch.path, info);
  const opened = new MemoryStore(new MemoryStoreRows());
  core = await createCoordinatorCore(options, {
    ...{
      releaseGate: createUnstoredGate(),
      live,
      folder,
      key,
      log,
      clock,
      random: systemRandom,
      createHost: createDefaultLibp2pHost,
      openBlobs: openBlobStore,
    },
    ...{ opened, storeFolder: scratch.path, lifecycle, onRenewed: () => {} },
    seat: await CoordinatorRoleAndListTracker.open(
      { store: opened, signer: key, clock, random: systemRandom },
      folder.info,
    ),
    feeds: new StandbyChangeFeeds({ clock, random: systemRandom }),
    fetch: () => Promise.reject(new Error('it was tried')),
  });
  adapters = createCoordinatorServers({
    core,
    lifecycle,
    createDoor: (deps, settings) => {
      gateway = deps.gateway;
      return new CoordinatorHttpServer(deps, settings);
    },
  });
  await lifecycle.start();
});

afterAll(async () => {
  await lifecycle.stop();
  scratch.remove();
});

it('applies a new log level immediately, and an error page shows the logged request id', async () => {
  const page = () => new SimulatedUser(adapters.networkUrl()).open('/');
  await page();
  expect(lines).toEqual([]);
  await set('logLevel', 'info');
  const { status, headers, body } = await page();
  expect(status).toBe(503);
  expect(body.toString()).toContain(`Request id: ${headers['x-request-id']}`);
  expect(JSON.parse(lines.at(-1) ?? '')).toMatchObject({ request: headers['x-request-id'], code: 'gateway/no-node' });
});

it('applies changes to client locations and trusted proxies', async () => {
  await expect(set('locations', { '192.0.2.0/24': 'north' })).rejects.toThrow(/north/);
  await expect(set('geo.database', `${scratch.path}/none.mmdb`)).rejects.toThrow(/none\.mmdb/);
  await set('locations', { '192.0.2.0/24': '59.86,17.64' });
  expect(core.locationOf('192.0.2.7')).toEqual({ lat: 59.86, lon: 17.64 });

  const latitudes: string[] = [];
  const nearest = core.homes.nearest.bind(core.homes);
  core.homes.nearest = (place) => {
    latitudes.push(String(place?.lat));
    return nearest(place);
  };
  const requestHome = (secret = '') =>
    new SimulatedUser(adapters.networkUrl()).fetch('/api/network/home', {
      headers: { 'x-forwarded-for': '192.0.2.7', 'x-galaxy-proxy-secret': secret },
    });
  await requestHome();
  await set('trustedProxies', ['127.0.0.1/32']);
  await requestHome();
  await set('trustedProxySecretHash', createHash('sha256').update('sesame').digest('hex'));
  for (const secret of ['wrong', 'sesame']) await requestHome(secret);
  expect(latitudes).toEqual(['undefined', '59.86', 'undefined', '59.86']);
});

it('applies changes to the invitation lifetime, plain HTTP and minimum free space', async () => {
  await set('invitationDays', 1);
  expect(Math.round(((await inviteNode(core, { name: 'Uppsala' })).expiresAt - clock.now()) / DAY_MS)).toBe(1);
  const check = async () => (await core.reachability.url('http://galaxy.example.org', core.key.peerId)).reason;
  expect(await check()).not.toContain('it was tried');
  await set('allowPlainHttp', true);
  expect(await check()).toContain('it was tried');
  await set('repository.minFreeBytes', 2 ** 52);
  expect(core.repository.blobs.room()).toBe(0);
});

it('passes changed limits and intervals to the services that use them', async () => {
  await set('sessionDays', 3);
  await set('requireReachableUrl', true);
  await set('repository.rebuildBytesPerSecond', 5000);
  await set('repository.graceDays', 10);
  await set('repository.scrubDays', 2);
  await set('liveness.redialMs', 900);
  await set('liveness.massWindowMs', 11);
  await set('liveness.massHoldMs', 12);
  await set('liveness.loopLateMs', 13);
  await set('gateway.streamsPerClientMax', 5);
  expect(core.sessions).toHaveProperty('options.sessionDays', 3);
  expect(adapters.registrations).toMatchObject({ options: { requireReachableUrl: true, redialMs: 900 } });
  expect(core.rebuild).toHaveProperty('options.bytesPerSecond', 5000);
  expect(core.judges).toHaveProperty('options.graceMs', 10 * DAY_MS);
  expect(core.scrub).toHaveProperty('options.withinMs', 2 * DAY_MS);
  expect(core.homes).toMatchObject({ options: { thresholds: { massWindowMs: 11, massHoldMs: 12, loopLateMs: 13 } } });
  expect(gateway).toHaveProperty('options.streamsPerClientMax', 5);
  await set('copies', 3);
  await set('liveness.graceMinutes', 1);
  expect(adapters.page.gameDay).toMatchObject({ options: { copies: 3, limits: { repairMs: 6 * 60_000 } } });
});
