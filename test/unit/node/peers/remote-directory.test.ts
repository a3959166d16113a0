import { describe, expect, it } from 'vitest';
import { AccountDirectoryClient } from '../../../../node/peers/remote-directory.js';
import { accountDirectoryCalls } from '../../../../protocol/calls/directory.js';
import { accountDirectoryErrors } from '../../../../protocol/calls/directory-errors.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { defineRpcHandler, type RpcHandler, serveCalls } from '../../../../protocol/wire/rpc.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';

const hex = (number: number) => number.toString(16).padStart(16, '0');

async function createFixture(...calls: RpcHandler[]) {
  const network = new MemoryNetwork();
  await serveCalls({ host: network.host('coordinator'), clock: systemClock, log: silentLogger }, 'directory', calls);
  const host = network.host('node');
  const directory = new AccountDirectoryClient({ host, coordinator: 'coordinator', onLease: async () => {} });
  return { network, host, directory };
}

async function collect<T>(source: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const one of source) all.push(one);
  return all;
}

describe('the network’s directory', () => {
  it('reports one error code when it is disconnected, unreachable or fails internally', async () => {
    const { network, host, directory } = await createFixture(
      defineRpcHandler(accountDirectoryCalls.byId, async () => {
        throw new Error('a fault of its own');
      }),
    );
    await expect(directory.byId(hex(1))).rejects.toMatchObject({ code: 'directory/away' });
    await host.connect('coordinator', [], AbortSignal.timeout(HANG_MS));
    await expect(directory.byId(hex(1))).rejects.toMatchObject({ code: 'directory/away' });
    network.cutOff('coordinator');
    await expect(directory.byId(hex(1))).rejects.toMatchObject({ code: 'directory/away' });
  });

  it("passes on the coordinator's rejections unchanged", async () => {
    const { host, directory } = await createFixture(
      defineRpcHandler(accountDirectoryCalls.claim, async () => {
        throw accountDirectoryErrors('email-taken');
      }),
      defineRpcHandler(accountDirectoryCalls.byId, async () => ({ account: null })),
    );
    await host.connect('coordinator', [], AbortSignal.timeout(HANG_MS));
    const claim = { account: hex(1), email: 'a@b.se', username: 'abc', passwordHash: 'x' };
    await expect(directory.claim(claim)).rejects.toMatchObject({ code: 'directory/email-taken' });
    expect(await directory.byId(hex(1))).toBeUndefined();
  });

  it('distinguishes a revoked key from an unknown one', async () => {
    const responses = [{ revoked: true }, { revoked: false }];
    const { host, directory } = await createFixture(
      defineRpcHandler(accountDirectoryCalls.byKeyHash, async () => ({ account: null, ...responses.shift() })),
    );
    await host.connect('coordinator', [], AbortSignal.timeout(HANG_MS));
    const lookUp = () => directory.byKeyHash('0'.repeat(64));
    expect([await lookUp(), await lookUp()]).toEqual(['revoked', undefined]);
  });

  it('lists all leases in pages, and stops if the pages make no progress', async () => {
    const all = Array.from({ length: 450 }, (_, index) => ({ account: hex(index), epoch: 1, lease: 'x' }));
    let stuck = false;
    let requests = 0;
    const { host, directory } = await createFixture(
      defineRpcHandler(accountDirectoryCalls.leases, async ({ after }) => {
        requests += 1;
        const rest = stuck ? all : all.filter(({ account }) => after === undefined || account > after);
        return { leases: rest.slice(0, 200), more: stuck || rest.length > 200 };
      }),
    );
    await host.connect('coordinator', [], AbortSignal.timeout(HANG_MS));
    expect((await collect(directory.leases())).map(({ account }) => account)).toEqual(
      all.map(({ account }) => account),
    );
    expect(requests).toBe(3);
    stuck = true;
    requests = 0;
    await collect(directory.leases());
    expect(requests).toBe(2);
  });
});
