import { createHash } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import type { AccountDirectoryEntry } from '../../../coordinator/directory/directory.js';
import { gatewayErrors } from '../../../coordinator/errors.js';
import { CoordinatorHttpGateway, type CoordinatorHttpGatewayDeps } from '../../../coordinator/http/gateway.js';
import { buildCoordinatorHttpApp } from '../../../coordinator/http/server.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openProxyPolicy } from '../../fixtures/coordinator/proxies.js';
import { ManualClock } from '../../fixtures/coordinator/support.js';

const id = (n: number) => n.toString(16).padStart(16, '0');
const account = (of: string) => ({ account: of, home: 'gone' }) as AccountDirectoryEntry;
const KNOWN_KEY = id(0xa1) + 'f'.repeat(32);
const madeUpKey = (of: string) => of + '0'.repeat(32);

describe('an unauthenticated client that names accounts', () => {
  let clock: ManualClock;
  /** For each request: the account whose home node was resolved, and whether moving it was allowed. */
  let resolutions: [account: string, mayMove: boolean][];
  let app: ReturnType<typeof buildCoordinatorHttpApp>;

  beforeEach(async () => {
    clock = new ManualClock();
    resolutions = [];
    const hash = createHash('sha256').update(KNOWN_KEY).digest('hex');
    const deps = {
      clock,
      log: silentLogger,
      locate: () => undefined,
      proxies: await openProxyPolicy(),
      importedServers: async () => [],
      sessions: { account: async (cookie?: string) => (cookie === 'signed' ? account(id(0xc1)) : undefined) },
      directory: {
        byKeyHash: async (given: string) => (given === hash ? account(id(0xa1)) : undefined),
        isKeyRevoked: async () => false,
        byId: async (given: string) => account(given),
        find: async (login: string) => account(id(Number(login.slice(4)))),
      },
      registry: { list: () => [], get: () => undefined },
      homes: {
        resolve: async ({ account: of }: AccountDirectoryEntry, _from: unknown, mayMove = () => true) => {
          resolutions.push([of, mayMove()]);
          throw gatewayErrors('no-node');
        },
      },
    } as unknown as CoordinatorHttpGatewayDeps;
    const options = { networkUrl: () => 'http://network', trustedProxies: [], streamsPerClientMax: 64 };
    app = buildCoordinatorHttpApp(
      {
        gateway: new CoordinatorHttpGateway(deps, options),
        screenRequests: () => {},
        proxies: deps.proxies,
        sessions: deps.sessions,
        registry: deps.registry,
        random: systemRandom,
        clock,
        status: () => ({}),
        attestReceipt: () => ({}),
        pages: () => {},
      },
      options,
    );
  });

  const sendRequest = (headers: Record<string, string>, remoteAddress = '192.0.2.1', url = '/api/histories') =>
    app.inject({ url, headers, remoteAddress });
  const basic = (n: number, from?: string) => {
    const authorization = `Basic ${Buffer.from(`user${n}:x`).toString('base64')}`;
    return sendRequest({ authorization }, from, '/api/authenticate/baseauth');
  };
  const moved = () => resolutions.splice(0).filter(([, mayMove]) => mayMove).length;

  it.each([
    ['a made-up key', (n: number, from?: string) => sendRequest({ 'x-api-key': madeUpKey(id(n)) }, from)],
    ['the login of HTTP Basic', basic],
  ])('by %s can only trigger a limited number of moves at a time', async (_how, name) => {
    for (let n = 1; n <= 30; n++) expect((await name(n)).statusCode).toBe(503);
    expect([resolutions.length, moved()]).toEqual([30, 20]);
    // A different address has its own limit, but the limit per account still applies.
    await name(1, '192.0.2.2');
    await name(31, '192.0.2.2');
    expect(resolutions.splice(0)).toEqual([
      [id(1), false],
      [id(31), true],
    ]);
    clock.advance(2000);
    await name(1);
    expect(moved()).toBe(1);
  });

  it('does not block moves for requests with a known API key or a session cookie', async () => {
    for (let n = 1; n <= 30; n++) await sendRequest({ 'x-api-key': madeUpKey(id(n)) });
    resolutions.splice(0);
    for (let n = 0; n < 25; n++) await sendRequest({ 'x-api-key': KNOWN_KEY });
    for (let n = 0; n < 25; n++) await sendRequest({ cookie: 'galaxy_network=signed' });
    expect(moved()).toBe(50);
  });
});
