/** Tests that a real coordinator sends and stores what version 0.6.0 expects. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { readVotingMembers } from '../../../coordinator/standby/survey.js';
import { accountDirectoryCalls } from '../../../protocol/calls/directory.js';
import { DRAIN_INVENTORY_ITEMS_MAX, nodeDrainCalls } from '../../../protocol/calls/handover.js';
import type { CoordinatorToNodeMessage } from '../../../protocol/calls/register.js';
import { packageVersion } from '../../../protocol/runtime/package.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
import {
  joinPeer,
  serveAsNode,
  startCoordinator,
  type TestCoordinator,
  type TestPeer,
} from '../../fixtures/coordinator/support.js';
import { toHexEntityId } from '../../fixtures/protocol/log/fixture.js';
import { scratchFolder } from '../../support/processes.js';

const folder = scratchFolder();
let coordinator: TestCoordinator;
let peer: TestPeer;
let node: Awaited<ReturnType<typeof serveAsNode>>;

beforeAll(async () => {
  coordinator = await startCoordinator(folder.path);
  peer = await joinPeer(coordinator, { name: 'Uppsala' });
  node = await serveAsNode(peer, { version: '0.6.0', readsGuests: undefined });
});

afterAll(async () => {
  await node.stop();
  await peer.host.stop();
  await coordinator.stop();
  folder.remove();
});

it('states its own version in the welcome', () => {
  expect(node.welcome.version).toBe(packageVersion());
});

it("states each member's version, and that it reads the segments of temporary homes", async () => {
  const listStatuses = () =>
    (node.received as CoordinatorToNodeMessage[]).flatMap((message) => (message.kind === 'peers' ? message.peers : []));
  await expect.poll(() => listStatuses().at(-1)).toMatchObject({ version: '0.6.0', readsGuests: true });
});

it("stores that in the member's record, which a standby copies", async () => {
  expect(await readVotingMembers(coordinator.parts.store)).toMatchObject([{ readsGuests: true }]);
});

it("states the limit of a drain's inventory", async () => {
  const terms = await callPeer(peer.host, coordinator.key.peerId, nodeDrainCalls.terms, {});
  expect(terms.itemsMax).toBe(DRAIN_INVENTORY_ITEMS_MAX);
});

it('confirms that it has ended the sessions, if it was asked to', async () => {
  const account = toHexEntityId(1);
  const claim = { account, email: 'ada@example.org', username: 'ada', passwordHash: '' };
  await coordinator.parts.directory.claim(claim, peer.key.peerId);
  const update = (endSessions: boolean) =>
    callPeer(peer.host, coordinator.key.peerId, accountDirectoryCalls.update, { account, change: {}, endSessions });
  expect((await update(true)).sessionsEnded).toBe(true);
  expect((await update(false)).sessionsEnded).toBeUndefined();
});
