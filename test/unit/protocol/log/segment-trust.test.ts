import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { accountDirectoryErrors } from '../../../../protocol/calls/directory-errors.js';
import type { AccountLogWriteLeaseSource } from '../../../../protocol/log/account-log.js';
import { AccountLogExchangeClient } from '../../../../protocol/log/exchange-client.js';
import { serveAccountLogProtocol } from '../../../../protocol/log/exchange-server.js';
import { findSelfSignedLeaseProblem } from '../../../../protocol/log/origin.js';
import { createLogSegmentAuthenticator } from '../../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../../protocol/log/store-account-log.js';
import { viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { openStore } from '../../../../protocol/runtime/store/store.js';
import { createNodeKey, type NodeKey } from '../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../protocol/trust/lease.js';
import {
  ACCOUNT,
  historyCreated,
  historyRenamed,
  manualClock,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';
import { isNeverErased, OPEN_LOG_GUARDS } from '../../../support/open-guards.js';

describe('the account log with real signatures', () => {
  let folder: string;
  let coordinator: NodeKey;
  let nodes: [NodeKey, NodeKey];
  const clock = manualClock();

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'segment-trust-'));
    coordinator = await createNodeKey(join(folder, 'c.key'));
    nodes = [await createNodeKey(join(folder, 'a.key')), await createNodeKey(join(folder, 'b.key'))];
  });

  afterAll(() => rm(folder, { recursive: true, force: true }));

  const trustOf = (signer: NodeKey) =>
    createLogSegmentAuthenticator({ signer, coordinator: () => coordinator.peerId, origin: undefined });
  const lease = (signer: NodeKey, node: NodeKey, epoch: number, account = ACCOUNT) =>
    issueLease(signer, { account, epoch, node: node.peerId }, clock.now());

  async function open(signer: NodeKey, leases: AccountLogWriteLeaseSource) {
    const path = join(folder, systemRandom.float().toString(36));
    const store = await openStore(path);
    const deps = { store, clock, random: systemRandom, log: silentLogger, leases, trust: trustOf(signer) };
    return {
      store,
      log: await openAccountLog(
        { ...deps, secrets: undefined, releaseGate: undefined, isErased: isNeverErased },
        { folder: path },
      ),
    };
  }

  it('transfers entries between nodes', async () => {
    const [a, b] = nodes;
    const from = await open(a, {
      current: (account) => ({ account, epoch: 3, token: lease(coordinator, a, 3, account) }),
    });
    const to = await open(b, { current: () => undefined });
    await from.log.append(ACCOUNT, () => [historyCreated()]);
    const run = await from.log.read({ account: ACCOUNT, epoch: 3, writer: from.log.writer }, 1, 1000);
    if (!run) throw new Error('nothing to read');
    await to.log.receive(run);
    expect(viewToCanonicalJson(await to.log.view(ACCOUNT))).toBe(viewToCanonicalJson(await from.log.view(ACCOUNT)));
    const [signed, signature] = [run.head.slice(0, -10), run.head.slice(-10)];
    const forged = signed + (signature.startsWith('A') ? 'B' : 'A') + signature.slice(1);
    await expect(to.log.receive({ ...run, head: forged })).rejects.toMatchObject({ code: 'log/untrusted' });
    await from.store.close();
    await to.store.close();
  });

  it('accepts a self-signed lease for epoch 0, and other leases only from the coordinator', () => {
    const [a, b] = nodes;
    const trust = trustOf(b);
    const key = (epoch: number) => ({ account: ACCOUNT, epoch, writer: toHexEntityId(1) });
    expect(trust.checkLease(lease(a, a, 0), key(0))).toEqual({ node: a.peerId });
    expect(trust.checkLease(lease(coordinator, a, 5), key(5))).toEqual({ node: a.peerId });
    expect(() => trust.checkLease(lease(a, a, 5), key(5))).toThrow(/not authorised to issue/);
    expect(() => trust.checkLease(lease(coordinator, a, 5), key(6))).toThrow(/does not match account/);
    expect(() => trust.checkLease(lease(coordinator, a, 5, toHexEntityId(9)), key(5))).toThrow(
      /does not match account/,
    );
  });

  it('accepts epoch 0 only from the node that created the account, once that node is known', async () => {
    const [a, b] = nodes;
    const origin = (account: string) => (account === ACCOUNT ? a.peerId : undefined);
    const trust = createLogSegmentAuthenticator({ signer: b, coordinator: () => coordinator.peerId, origin });
    const key = (epoch: number, account = ACCOUNT) => ({ account, epoch, writer: toHexEntityId(1) });
    expect(trust.checkLease(lease(a, a, 0), key(0))).toEqual({ node: a.peerId });
    expect(() => trust.checkLease(lease(b, b, 0), key(0))).toThrow(/not from the node that created/);
    expect(trust.checkLease(lease(b, b, 0, toHexEntityId(9)), key(0, toHexEntityId(9)))).toEqual({ node: b.peerId });
    expect(trust.checkLease(lease(coordinator, b, 5), key(5))).toEqual({ node: b.peerId });
  });

  it("checks the account's origin before storing pushed epoch 0 entries", async () => {
    const [a, b] = nodes;
    const from = await open(a, { current: (account) => ({ account, epoch: 0, token: lease(a, a, 0, account) }) });
    const to = await open(b, { current: () => undefined });
    const network = new MemoryNetwork();
    const asked: unknown[] = [];
    let origin = b.peerId;
    let isDirectoryDown = false;
    await serveAccountLogProtocol({
      host: network.host('to'),
      log: to.log,
      store: to.store,
      clock,
      logger: silentLogger,
      storeId: 'ab'.repeat(16),
      policy: {
        ...OPEN_LOG_GUARDS,
        mayRead: () => undefined,
        mayPush: () => undefined,
        mayStore: async (peer, { account, node }) => {
          asked.push([peer, account]);
          if (isDirectoryDown) throw accountDirectoryErrors('away');
          return findSelfSignedLeaseProblem({ node, pusher: peer }, { origin });
        },
      },
    });
    const exchange = new AccountLogExchangeClient({ host: network.host('from'), log: from.log, mayStore: undefined });
    const push = async () => {
      const run = await from.log.read({ account: ACCOUNT, epoch: 0, writer: from.log.writer }, 1, 10_000);
      if (!run) throw new Error('nothing to read');
      const { writer } = from.log;
      return exchange.push('to', { writer, after: 0, through: run.entries.length, runs: [run] }, signal);
    };
    const { signal } = new AbortController();
    await from.log.append(ACCOUNT, () => [historyCreated()]);
    await expect(push()).rejects.toMatchObject({ code: 'log/untrusted' });
    expect(await to.log.vector(ACCOUNT)).toEqual({});
    expect((await exchange.position('to', from.log.writer, signal)).position).toBe(0);
    origin = a.peerId;
    expect((await push()).position).toBe(1);
    await from.log.append(ACCOUNT, () => [historyRenamed('again')]);
    expect((await push()).position).toBe(2);
    expect(asked).toEqual(Array(3).fill(['from', ACCOUNT]));
    // While the directory is unreachable, a known segment may continue but a new one is rejected.
    isDirectoryDown = true;
    await from.log.append(ACCOUNT, () => [historyRenamed('away')]);
    expect((await push()).position).toBe(3);
    const other = toHexEntityId(77);
    await from.log.append(other, () => [historyCreated()]);
    const begun = await from.log.read({ account: other, epoch: 0, writer: from.log.writer }, 1, 10_000);
    const offer = { writer: from.log.writer, after: 3, through: 4, runs: begun === undefined ? [] : [begun] };
    await expect(exchange.push('to', offer, signal)).rejects.toMatchObject({ code: 'directory/away' });
    // Once the real creator has claimed the account, the other node's segment may not continue.
    isDirectoryDown = false;
    origin = b.peerId;
    await from.log.append(ACCOUNT, () => [historyRenamed('forged')]);
    await expect(push()).rejects.toMatchObject({ code: 'log/untrusted' });
    expect(Object.values(await to.log.vector(ACCOUNT)).map(({ seq }) => seq)).toEqual([3]);
    await from.store.close();
    await to.store.close();
  });

  it("checks the account's origin before storing pulled entries, and rejects forged ones", async () => {
    const [a, b] = nodes;
    const forger = await open(a, { current: (account) => ({ account, epoch: 0, token: lease(a, a, 0, account) }) });
    const receiver = await open(b, { current: () => undefined });
    await forger.log.append(ACCOUNT, () => [historyCreated()]);
    const network = new MemoryNetwork();
    await serveAccountLogProtocol({
      host: network.host('holder'),
      log: forger.log,
      store: forger.store,
      clock,
      logger: silentLogger,
      storeId: 'ab'.repeat(16),
      policy: { ...OPEN_LOG_GUARDS, mayRead: () => undefined, mayPush: () => undefined },
    });
    let origin = b.peerId;
    const exchange = new AccountLogExchangeClient({
      host: network.host('taker'),
      log: receiver.log,
      mayStore: async ({ node }) => findSelfSignedLeaseProblem({ node, pusher: b.peerId }, { origin }),
    });
    const { signal } = new AbortController();
    await expect(exchange.pull('holder', ACCOUNT, signal)).rejects.toMatchObject({ code: 'log/untrusted' });
    expect(await receiver.log.vector(ACCOUNT)).toEqual({});
    origin = a.peerId;
    expect(await exchange.pull('holder', ACCOUNT, signal)).toBe(1);
    await forger.store.close();
    await receiver.store.close();
  });

  it("accepts a node's own entries while the account is unclaimed", () => {
    const why = (node: string, origin?: { origin?: string }) =>
      findSelfSignedLeaseProblem({ node, pusher: 'a' }, origin);
    expect([why('a'), why('a', { origin: 'a' }), why('b', { origin: 'b' }), why('b', {})]).toEqual(
      Array(4).fill(undefined),
    );
    expect(why('b')).toContain('not in the directory');
    expect(why('a', { origin: 'b' })).toContain('a node that did not create the account');
  });
});
