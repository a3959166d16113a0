import { afterEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { DrainHolderQueryClient } from '../../../../coordinator/peers/holders.js';
import { listDrainInventory } from '../../../../node/network/drain/inventory.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { accountLogRpcCalls } from '../../../../protocol/log/exchange-calls.js';
import { AccountLogExchangeClient } from '../../../../protocol/log/exchange-client.js';
import {
  type AccountLogExchangePermissions,
  serveAccountLogProtocol,
} from '../../../../protocol/log/exchange-server.js';
import { formatHybridTime } from '../../../../protocol/log/hybrid-clock.js';
import {
  encodeAccountLogEntry,
  encodeLogEntryPayload,
  extendChainHash,
  hashSegmentHeader,
  type LogSegmentEntryBatch,
  toHex,
} from '../../../../protocol/log/segment.js';
import { splitEntryBatches } from '../../../../protocol/log/short-runs.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { callPeer } from '../../../../protocol/wire/rpc.js';
import {
  ACCOUNT,
  createFakeAuthenticator,
  datasetCreated,
  historyCreated,
  historyRenamed,
  leaseToken,
  openTestLog,
  readMissingBatches,
  removeTestLogs,
  type TestLog,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';
import { OPEN_LOG_GUARDS } from '../../../support/open-guards.js';

afterEach(removeTestLogs);

const STORE_ID = 'ab'.repeat(16);
const OTHER_ACCOUNT = '00000000000000a2';
const timeout = () => AbortSignal.timeout(HANG_MS);

async function pair(
  options: { policy?: Partial<AccountLogExchangePermissions>; serve?: (log: AccountLog) => AccountLog } = {},
) {
  const network = new MemoryNetwork();
  const here = await openTestLog({ node: 'here' });
  const there = await openTestLog({ node: 'there' });
  const host = network.host('here');
  await serveAccountLogProtocol({
    host: network.host('there'),
    log: options.serve?.(there.log) ?? there.log,
    store: there.store,
    clock: systemClock,
    logger: silentLogger,
    storeId: STORE_ID,
    policy: { ...OPEN_LOG_GUARDS, mayRead: () => undefined, mayPush: () => undefined, ...options.policy },
  });
  return {
    network,
    host,
    here,
    there,
    exchange: new AccountLogExchangeClient({ host, log: here.log, mayStore: undefined }),
  };
}

async function write(test: TestLog, count: number, account = ACCOUNT): Promise<void> {
  for (let i = 0; i < count; i++) {
    await test.log.append(account, () => (i === 0 ? [historyCreated()] : [historyRenamed(`name ${i}`)]));
  }
}

/** Builds one push that contains the writer's whole journal. */
async function wholePush(test: TestLog, through?: number) {
  const { writer } = test.log;
  const [mine] = await test.log.writers();
  const items = await test.log.journal(writer, 1, 10_000);
  const runs: LogSegmentEntryBatch[] = [];
  for (const account of new Set(items.map(({ key }) => key.account))) {
    const run = await test.log.read({ account, epoch: 1, writer }, 1, 1_000_000);
    if (run) runs.push(run);
  }
  return { writer, after: 0, through: through ?? mine?.last ?? 0, runs };
}

describe('many entries of one account', () => {
  it('are applied in small batches, whether pushed, offered, or pulled from the writer or a holder', async () => {
    for (const mode of ['push', 'offer', 'writer', 'holder']) {
      const { here, there, exchange } = await pair();
      const [from, to] = mode === 'push' || mode === 'offer' ? [here, there] : [there, here];
      const writer = mode === 'holder' ? await openTestLog({ node: 'third' }) : from;
      const names = Array.from({ length: 400 }, (_, index) => historyRenamed(`name ${index}`));
      await writer.log.append(ACCOUNT, () => [historyCreated(), ...names]);
      const push = await wholePush(writer);
      if (mode === 'holder')
        for (const run of await splitEntryBatches(writer.log, push.runs)) await from.log.receive(run);
      const sizes: number[] = [];
      to.log.onApplied(({ entries }) => sizes.push(entries.length));
      if (mode === 'push') await exchange.push('there', push, timeout());
      else if (mode === 'offer') await exchange.offerAccount('there', ACCOUNT, timeout());
      else await exchange.pull('there', ACCOUNT, timeout());
      expect(await to.log.vector(ACCOUNT)).toEqual(await writer.log.vector(ACCOUNT));
      expect([mode, Math.max(...sizes)]).toEqual([mode, 128]);
    }
  });
});

describe('a push', () => {
  it('is confirmed with a position once its entries are on disk, and is idempotent', async () => {
    const { here, there, exchange } = await pair();
    await write(here, 3);
    await write(here, 2, OTHER_ACCOUNT);
    const { writer } = here.log;
    expect(await exchange.position('there', writer, timeout())).toEqual({ position: 0, storeId: STORE_ID });
    const push = await wholePush(here);
    for (let i = 0; i < 2; i++) {
      expect(await exchange.push('there', push, timeout())).toEqual({ position: 5, storeId: STORE_ID });
    }
    expect(await exchange.position('there', writer, timeout())).toEqual({ position: 5, storeId: STORE_ID });
    expect(await there.log.vector(ACCOUNT)).toEqual(await here.log.vector(ACCOUNT));
    expect(await there.log.vector(OTHER_ACCOUNT)).toEqual(await here.log.vector(OTHER_ACCOUNT));
  });

  it("that would leave a gap stores nothing and returns the holder's position", async () => {
    const { here, there, exchange } = await pair();
    await write(here, 3);
    const push = { ...(await wholePush(here)), after: 2 };
    expect((await exchange.push('there', push, timeout())).position).toBe(0);
    expect(await there.log.vector(ACCOUNT)).toEqual({});
  });

  it('is rejected when it has fewer entries than it claims, none, or another writer’s', async () => {
    const { here, there, exchange } = await pair();
    await write(here, 3);
    const push = await wholePush(here);
    const refused = { code: 'exchange/incomplete' };
    await expect(exchange.push('there', { ...push, through: 4 }, timeout())).rejects.toMatchObject(refused);
    await expect(exchange.push('there', { ...push, runs: [] }, timeout())).rejects.toMatchObject(refused);
    await expect(exchange.push('there', { ...push, writer: toHexEntityId(7) }, timeout())).rejects.toMatchObject(
      refused,
    );
    expect((await exchange.position('there', here.log.writer, timeout())).position).toBe(0);
    expect(await there.log.vector(ACCOUNT)).toEqual({});
  });

  it('never moves the position back when a retry with more entries overtakes it', async () => {
    const { here, exchange } = await pair();
    await write(here, 2);
    const first = await wholePush(here);
    await here.log.append(ACCOUNT, () => [historyRenamed('more')]);
    const second = await wholePush(here);
    const positions = await Promise.all([
      exchange.push('there', second, timeout()),
      exchange.push('there', first, timeout()),
    ]);
    expect(positions.map(({ position }) => position)).toEqual([3, 3]);
    expect((await exchange.position('there', here.log.writer, timeout())).position).toBe(3);
  });

  it('with one invalid batch is not confirmed, but its valid batches are stored', async () => {
    const { here, there, exchange } = await pair();
    await write(here, 2);
    await write(here, 2, OTHER_ACCOUNT);
    const push = await wholePush(here);
    const bad = push.runs.map((run) =>
      run.key.account === ACCOUNT ? { ...run, entries: run.entries.map((bytes) => Uint8Array.of(...bytes, 1)) } : run,
    );
    await expect(exchange.push('there', { ...push, runs: bad }, timeout())).rejects.toMatchObject({
      code: 'log/untrusted',
    });
    expect((await exchange.position('there', here.log.writer, timeout())).position).toBe(0);
    expect(Object.keys(await there.log.vector(OTHER_ACCOUNT))).toHaveLength(1);
  });

  it('is rejected with the reason when the policy forbids it', async () => {
    const { here, exchange } = await pair({ policy: { mayPush: () => 'this node holds nothing of yours' } });
    await write(here, 1);
    await expect(exchange.push('there', await wholePush(here), timeout())).rejects.toMatchObject({
      code: 'exchange/not-allowed',
      data: { reason: 'this node holds nothing of yours' },
    });
  });

  it('of 512 accounts is accepted in one message', async () => {
    const { here, there, exchange } = await pair();
    const accounts = Array.from({ length: 512 }, (_, index) => toHexEntityId(0x10_000 + index));
    await Promise.all(accounts.map((account) => here.log.append(account, () => [historyCreated()])));
    expect((await exchange.push('there', await wholePush(here), timeout())).position).toBe(512);
    expect(Object.keys(await there.log.vector(accounts[511] as string))).toHaveLength(1);
  });
});

describe('pulling an account', () => {
  it('fetches the missing entries of every segment, in several messages if necessary', async () => {
    const { here, there, exchange } = await pair();
    await there.log.append(ACCOUNT, () => [historyCreated()]);
    for (let i = 0; i < 40; i++) await there.log.append(ACCOUNT, () => [bigDataset(i)]);
    expect(await exchange.pull('there', ACCOUNT, timeout())).toBe(41);
    expect(await here.log.vector(ACCOUNT)).toEqual(await there.log.vector(ACCOUNT));
    expect(await exchange.pull('there', ACCOUNT, timeout())).toBe(0);
  });

  it('fetches the other segments when one is invalid, and then reports the error', async () => {
    const forked = new Set<string>();
    const { here, there, exchange } = await pair({
      serve: (log) => ({
        ...asPlainObject(log),
        async read(key, from, maxBytes) {
          const run = await log.read(key, from, maxBytes);
          if (!run || !forked.has(key.writer)) return run;
          return { ...run, entries: run.entries.map((bytes) => Uint8Array.of(...bytes, 0)) };
        },
      }),
    });
    const other = await openTestLog({ node: 'third' });
    await other.log.append(ACCOUNT, () => [historyCreated()]);
    for (const run of await readMissingBatches(other.log, there.log, ACCOUNT)) await there.log.receive(run);
    await there.log.append(ACCOUNT, () => [historyRenamed('there')]);
    forked.add([other.log.writer, there.log.writer].sort()[0] as string);
    await expect(exchange.pull('there', ACCOUNT, timeout())).rejects.toMatchObject({ code: 'log/untrusted' });
    expect(Object.keys(await here.log.vector(ACCOUNT))).toHaveLength(1);
  });

  it('rejects a response for another account or segment', async () => {
    const lie = { vector: false, run: false };
    const { here, there, exchange } = await pair({
      serve: (log) => ({
        ...asPlainObject(log),
        vector: (account) => log.vector(lie.vector ? OTHER_ACCOUNT : account),
        read: (key, from, maxBytes) => log.read(lie.run ? { ...key, account: OTHER_ACCOUNT } : key, from, maxBytes),
      }),
    });
    await write(there, 2);
    await write(there, 2, OTHER_ACCOUNT);
    lie.vector = true;
    await expect(exchange.pull('there', ACCOUNT, timeout())).rejects.toMatchObject({ code: 'exchange/wrong-answer' });
    lie.vector = false;
    lie.run = true;
    await expect(exchange.pull('there', ACCOUNT, timeout())).rejects.toMatchObject({ code: 'exchange/wrong-answer' });
    expect(await here.log.vector(OTHER_ACCOUNT)).toEqual({});
  });

  it('fails when the holder advertises more entries than it sends', async () => {
    const { there, exchange } = await pair({
      serve: (log) => ({
        ...asPlainObject(log),
        async vector(account) {
          const vector = await log.vector(account);
          return Object.fromEntries(Object.entries(vector).map(([name, at]) => [name, { ...at, seq: at.seq + 5 }]));
        },
      }),
    });
    await write(there, 2);
    await expect(exchange.pull('there', ACCOUNT, timeout())).rejects.toMatchObject({ code: 'exchange/not-held' });
  });

  it('is rejected when the policy forbids it', async () => {
    const { exchange } = await pair({ policy: { mayRead: () => 'you are nobody' } });
    await expect(exchange.pull('there', ACCOUNT, timeout())).rejects.toMatchObject({ code: 'exchange/not-allowed' });
  });
});

describe('offering an account', () => {
  it('needs only permission to compare version vectors, which does not allow reading entries', async () => {
    const mayRead = () => 'you do not follow it';
    const { here, there, exchange } = await pair({ policy: { mayRead, mayCompare: () => undefined } });
    await write(here, 3);
    expect(await exchange.offerAccount('there', ACCOUNT, timeout())).toEqual({ storeId: STORE_ID, entries: 3 });
    expect(await exchange.offerAccount('there', ACCOUNT, timeout())).toEqual({ storeId: STORE_ID, entries: 0 });
    await there.log.append('00000000000000d9', () => [historyCreated()]);
    await expect(exchange.pull('there', '00000000000000d9', timeout())).rejects.toMatchObject({
      code: 'exchange/not-allowed',
    });
    const refused = await pair({ policy: { mayRead, mayCompare: () => 'nor are you leaving' } });
    await expect(refused.exchange.offerAccount('there', ACCOUNT, timeout())).rejects.toMatchObject({
      code: 'exchange/not-allowed',
    });
  });

  it("sends the entries that the holder lacks, including other writers' entries, and returns its store id", async () => {
    const { here, there, exchange } = await pair();
    const other = await openTestLog({ node: 'third' });
    await other.log.append(ACCOUNT, () => [historyCreated()]);
    for (const run of await readMissingBatches(other.log, here.log, ACCOUNT)) await here.log.receive(run);
    for (let i = 0; i < 40; i++) await here.log.append(ACCOUNT, () => [bigDataset(i)]);
    expect(await exchange.offerAccount('there', ACCOUNT, timeout())).toEqual({ storeId: STORE_ID, entries: 41 });
    expect(await there.log.vector(ACCOUNT)).toEqual(await here.log.vector(ACCOUNT));
    expect(await exchange.offerAccount('there', ACCOUNT, timeout())).toEqual({ storeId: STORE_ID, entries: 0 });
  });

  it('stops with a clear error when the holder refuses', async () => {
    const { here, exchange } = await pair({ policy: { mayPush: () => 'it is full' } });
    await write(here, 1);
    await expect(exchange.offerAccount('there', ACCOUNT, timeout())).rejects.toMatchObject({
      code: 'exchange/not-allowed',
    });
  });
});

describe('the log protocol server', () => {
  it('rejects malformed requests before any lookup', async () => {
    const { host } = await pair();
    const request = (def: (typeof accountLogRpcCalls)[keyof typeof accountLogRpcCalls], body: object) =>
      callPeer(host, 'there', { ...def, request: z.unknown() } as never, body as never, timeout());
    await expect(request(accountLogRpcCalls.position, { writer: '../x' })).rejects.toMatchObject({
      code: 'wire/malformed',
    });
    await expect(request(accountLogRpcCalls.vector, { account: 'x' })).rejects.toMatchObject({
      code: 'wire/malformed',
    });
    const key = { account: ACCOUNT, epoch: -1, writer: toHexEntityId(1) };
    await expect(request(accountLogRpcCalls.read, { key, from: 1 })).rejects.toMatchObject({ code: 'wire/malformed' });
    await expect(
      request(accountLogRpcCalls.push, { writer: toHexEntityId(1), after: 0, through: 1.5, runs: [] }),
    ).rejects.toMatchObject({
      code: 'wire/malformed',
    });
  });

  it('reports that it does not hold a requested segment', async () => {
    const { host } = await pair();
    const key = { account: ACCOUNT, epoch: 1, writer: toHexEntityId(1) };
    await expect(callPeer(host, 'there', accountLogRpcCalls.read, { key, from: 1 }, timeout())).rejects.toMatchObject({
      code: 'exchange/not-held',
    });
  });
});

function bigDataset(index: number) {
  return datasetCreated(toHexEntityId(0xc000 + index), index + 1, {
    name: 'x'.repeat(200),
    annotation: 'y'.repeat(60_000),
  });
}

/** Wraps a log in a plain object, so that tests can override individual methods. */
function asPlainObject(log: AccountLog): AccountLog {
  return {
    writer: log.writer,
    acceptsLongEntries: log.acceptsLongEntries,
    needs: log.needs,
    times: log.times,
    census: log.census,
    view: (account) => log.view(account),
    append: (account, build) => log.append(account, build),
    accounts: () => log.accounts(),
    ownerOf: (id) => log.ownerOf(id),
    listedFor: (...args) => log.listedFor(...args),
    vector: (account) => log.vector(account),
    read: (...args) => log.read(...args),
    receive: (run) => log.receive(run),
    entry: (key, seq) => log.entry(key, seq),
    journal: (...args) => log.journal(...args),
    writtenBy: (applied) => log.writtenBy(applied),
    writers: () => log.writers(),
    seal: (account) => log.seal(account),
    unseal: (account) => log.unseal(account),
    adopted: (account) => log.adopted(account),
    onApplied: (listener) => log.onApplied(listener),
  };
}

describe('offering an account to a holder with another version of a segment', () => {
  const KEY = { account: ACCOUNT, epoch: 1, writer: 'eeeeeeeeeeeeeeee' };

  /** Builds a segment of a third node, with one new history for each name. */
  function forge(names: string): LogSegmentEntryBatch {
    const header = { key: KEY, lease: leaseToken(ACCOUNT, 1, 'third'), base: {} };
    const entries = [...names].map((name, index) =>
      encodeAccountLogEntry(
        { seq: index + 1, time: formatHybridTime(1_760_000_000_000 + index, 0), type: 'history.created', version: 1 },
        encodeLogEntryPayload({ id: toHexEntityId(index + 1), name, createdAt: 1 }),
      ),
    );
    const hash = toHex(entries.reduce((tip, bytes) => extendChainHash(tip, bytes), hashSegmentHeader(header)));
    const head = createFakeAuthenticator('third').signHead({ ...KEY, seq: entries.length, hash });
    return { ...header, from: 1, entries, head };
  }

  async function offerTo(theirs: string) {
    const both = await pair();
    await both.here.log.receive(forge('ab'));
    await both.there.log.receive(forge(theirs));
    await write(both.here, 1);
    return { ...both, sent: both.exchange.offerAccount('there', ACCOUNT, timeout()) };
  }

  it.each(['x', 'ax', 'axc'])('fails if the holder has %s in place of ab, but sends the rest', async (theirs) => {
    const { there, sent } = await offerTo(theirs);
    await expect(sent).rejects.toMatchObject({ code: 'log/chain-broken' });
    expect(Object.keys(await there.log.vector(ACCOUNT))).toHaveLength(2);
  });

  it('succeeds if the holder only has more', async () => {
    expect(await (await offerTo('abcd')).sent).toMatchObject({ entries: 1, holderHasMore: true, entriesAhead: 2 });
  });

  it.each([
    ['axc', []],
    ['abc', [2]],
  ])('counts a longer %s in a drain only if it continues ab', async (theirs, seqs) => {
    const { host, here, there } = await pair();
    await here.log.receive(forge('ab'));
    await there.log.receive(forge(theirs));
    const blobs = { async *listRecorded() {} };
    const { value: item } = await listDrainInventory({ log: here.log, blobs }).next();
    const client = new DrainHolderQueryClient({
      host,
      repository: { accounts: there.log },
      clock: systemClock,
    } as never);
    for (const peer of ['there', host.peerId])
      expect(Object.values(await client.vector(peer, ACCOUNT, timeout(), item ?? {}))).toEqual(seqs);
  });

  it("is no copy in the coordinator's check of a drain either", async () => {
    const [{ log: ours }, { log: theirs }] = [await openTestLog({ node: 'a' }), await openTestLog({ node: 'b' })];
    await ours.receive(forge('ab'));
    await theirs.receive(forge('ax'));
    const blobs = { async *listRecorded() {} };
    const { value: item } = await listDrainInventory({ log: ours, blobs }).next();
    const count = async (accounts: AccountLog) => {
      const deps = { host: { peerId: 'own' }, repository: { accounts }, clock: systemClock };
      const vector = await new DrainHolderQueryClient(deps as never).vector('own', ACCOUNT, timeout(), item ?? {});
      return Object.values(vector);
    };
    expect([await count(ours), await count(theirs)]).toEqual([[2], []]);
  });
});
