/** Tests the authorisation of erasure orders against a real coordinator. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { coordinatorAccountErasureCalls } from '../../../protocol/calls/erasure.js';
import { countersignErasure, signErasureOrder } from '../../../protocol/trust/erasure.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
import {
  createHelloMessage,
  joinPeer,
  startCoordinator,
  type TestCoordinator,
  type TestPeer,
} from '../../fixtures/coordinator/support.js';
import { toHexEntityId } from '../../fixtures/protocol/log/fixture.js';
import { scratchFolder } from '../../support/processes.js';

const folder = scratchFolder();
const peers: TestPeer[] = [];
let coordinator: TestCoordinator;
let alpha: TestPeer;
let beta: TestPeer;
let users = 0;

async function join(name: string): Promise<TestPeer> {
  const peer = await joinPeer(coordinator, { name });
  peers.push(peer);
  return peer;
}

async function signUp(at: TestPeer, home = at) {
  const { directory } = coordinator.parts;
  const account = toHexEntityId(++users);
  await directory.claim(
    { account, email: `${account}@example.org`, username: account, passwordHash: '' },
    at.key.peerId,
  );
  return directory.rehome(account, at.key.peerId, home.key.peerId);
}

const order = (caller: TestPeer, account: string, signer = caller) =>
  callPeer(caller.host, coordinator.key.peerId, coordinatorAccountErasureCalls.order, {
    order: signErasureOrder(signer.key, account),
  });
const expectCode = (work: Promise<unknown>, code: string) => expect(work).rejects.toMatchObject({ code });

beforeAll(async () => {
  coordinator = await startCoordinator(folder.path);
  alpha = await join('Alpha');
  beta = await join('Beta');
});

afterAll(async () => {
  for (const { host } of peers) await host.stop();
  await coordinator.stop();
  folder.remove();
});

it('accepts an order from a node of the same institution, and never restores the account', async () => {
  const user = await signUp(alpha, beta);
  await order(await join('Alpha'), user.account);
  const { directory } = coordinator.parts;
  expect(await directory.find(user.email)).toBeUndefined();
  await expect.poll(() => directory.homeOf(user.account)).toBeUndefined();
  await expectCode(directory.restore(user), 'erasure/erased');
  await expectCode(directory.claim(user, alpha.key.peerId), 'erasure/erased');
});

it('rejects wrong signatures and unknown accounts', async () => {
  const { account } = await signUp(alpha);
  await expectCode(order(alpha, account, beta), 'trust/wrong-signer');
  await expectCode(order(alpha, toHexEntityId(0xfff)), 'erasure/unknown-account');
  const tombstones = [countersignErasure(beta.key, signErasureOrder(beta.key, account), 1)];
  await expectCode(
    callPeer(beta.host, coordinator.key.peerId, coordinatorAccountErasureCalls.restore, { tombstones }),
    'trust/wrong-signer',
  );
  expect(await coordinator.parts.directory.byId(account)).toBeDefined();
});

it("lets the user's home node order the erasure only after the user's institution has left", async () => {
  const { account } = await signUp(await join('Gamma'), beta);
  await expectCode(order(beta, account), 'erasure/other-institution');
  await coordinator.revoke('Gamma', 'it has closed', true);
  await expectCode(order(alpha, account), 'erasure/other-institution');
  await order(beta, account);
});

it('lists a home that last registered with an unsupported version as unreachable, and keeps the files', async () => {
  const old = await join('Delta');
  const { registry } = coordinator.parts;
  await registry.admitted(old.key.peerId, createHelloMessage(old, { version: '0.2.0' }), false);
  registry.closed(old.key.peerId);
  const { account } = await signUp(alpha, old);
  await order(alpha, account);
  const listStates = async () => {
    const request = { account, offset: 0 };
    const { holders } = await callPeer(
      alpha.host,
      coordinator.key.peerId,
      coordinatorAccountErasureCalls.holders,
      request,
    );
    return holders
      .filter(({ peerId }) => [coordinator.key.peerId, old.key.peerId].includes(peerId))
      .map(({ state }) => state);
  };
  await expect.poll(listStates).toEqual(['records-erased', 'unreachable']);
});
