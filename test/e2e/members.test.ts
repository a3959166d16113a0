/** Membership with a real coordinator and up to three nodes: joining, listing, reconnecting, and rejected nodes. */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import {
  DEMO_INSTITUTIONS,
  DemoCommandFailedError,
  DemoNetwork,
  type RunningDemoNode,
  runJsonCommand,
} from '../../bin/demo/network.js';
import { joinCall } from '../../protocol/calls/join.js';
import { systemClock as clock, createTimeoutSignal } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { silentLogger as log } from '../../protocol/runtime/logging/logger.js';
import { createLibp2pHost } from '../../protocol/runtime/p2p/libp2p-host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { allowAllPeersGate } from '../../protocol/trust/gater.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { issueInvitation, parseInvitation } from '../../protocol/trust/invitation.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';

interface ListedPeer {
  name: string;
  peerId: string;
  state: string;
  presence: string;
  lastHeardMs: number | null;
}

const scratch = scratchFolder('galaxy-members-');
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0 });
/** The coordinator's addresses: `network` for members, and `lobby` for nodes that want to join. */
let addresses: { network: string[]; lobby: string[] };

/** Lists the peers through the control socket, which avoids starting a CLI process for each poll. */
async function listing(): Promise<ListedPeer[]> {
  const { peers } = (await sendControlCommand(network.folderOf('coordinator'), 'peers', {})) as { peers: ListedPeer[] };
  return peers;
}

async function listed(name: string): Promise<ListedPeer> {
  const found = (await listing()).find((peer) => peer.name === name);
  if (found === undefined) throw new Error(`${name} is not listed`);
  return found;
}

const runCoordinatorCommand = (of: DemoNetwork, command: string) =>
  runJsonCommand('galaxy-coordinator', [command, '--data', of.folderOf('coordinator')]);

const waitUntilServing = (...names: string[]) =>
  eventually(`${names.join(', ')} serve`, async () => {
    const rows = await Promise.all(names.map(listed));
    return rows.every(({ state, presence }) => state === 'serving' && presence === 'alive');
  });

interface NodeReport {
  network: { name: string; registered: boolean; problem: string | null } | null;
  peers: { name: string; connected: boolean }[];
}

const report = async (id: string) => (await sendControlCommand(network.folderOf(id), 'status', {})) as NodeReport;

async function expectCommandFailure(work: Promise<unknown>): Promise<DemoCommandFailedError> {
  const error = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(DemoCommandFailedError);
  return error as DemoCommandFailedError;
}

beforeAll(async () => {
  const ready = await network.startCoordinator();
  addresses = { network: ready.addresses, lobby: ready.lobby as string[] };
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe('a network of one, two and three nodes', () => {
  const order = ['uppsala', 'freiburg', 'melbourne'] as const;

  it.each(order.map((id, index) => [index + 1, id] as const))(
    'admits node number %i, %s, with an invitation',
    async (n, id) => {
      await network.startNode(id, DEMO_INSTITUTIONS[id]);
      const joined = await network.join(id);
      expect(joined).toMatchObject({ network: 'demo', name: DEMO_INSTITUTIONS[id].name, nodeNumber: n, running: true });
      expect(joined.reachable).toEqual({ peer: 'directly', web: 'directly' });
      await waitUntilServing(...order.slice(0, n).map((member) => DEMO_INSTITUTIONS[member].name));
      const others = order.slice(0, n - 1).map((member) => DEMO_INSTITUTIONS[member].name);
      await eventually(`${id} is connected to every other`, async () => {
        const { network: mine, peers } = await report(id);
        const connected = peers.filter((peer) => peer.connected).map(({ name }) => name);
        return mine?.registered === true && others.every((name) => connected.includes(name));
      });
    },
  );

  it('keeps receiving heartbeats from each node', async () => {
    const names = order.map((id) => DEMO_INSTITUTIONS[id].name);
    const before = new Map(await Promise.all(names.map(async (name) => [name, await listed(name)] as const)));
    for (const name of names) {
      const last = before.get(name)?.lastHeardMs ?? Number.POSITIVE_INFINITY;
      await eventually(`${name} sends another heartbeat`, async () => ((await listed(name)).lastHeardMs ?? 0) > last);
    }
    expect(new Set([...before.values()].map(({ peerId }) => peerId)).size).toBe(3);
  });

  it('keeps serving while the coordinator is down, and registers again when it is back', async () => {
    const names = order.map((id) => DEMO_INSTITUTIONS[id].name);
    expect((await network.coordinator?.stop('SIGINT'))?.code).toBe(0);
    for (const id of order) {
      await eventually(`${id} notices`, async () => (await report(id)).network?.registered === false);
      expect((await fetch(`${network.node(id).ready.url}/api/version`)).status).toBe(200);
    }
    const ready = await network.startCoordinator();
    expect(ready.addresses).toEqual(addresses.network);
    await waitUntilServing(...names);
    for (const id of order) {
      await eventually(`${id} knows it`, async () => (await report(id)).network?.registered === true);
      expect((await report(id)).network?.problem).toBeNull();
    }
  });

  it('detects a killed node and accepts it again after its restart', async () => {
    const before = await listed(DEMO_INSTITUTIONS.freiburg.name);
    await network.node('freiburg').program.killGroup();
    await eventually(
      'it is not alive any more',
      async () => (await listed(DEMO_INSTITUTIONS.freiburg.name)).presence !== 'alive',
    );
    await waitUntilServing(DEMO_INSTITUTIONS.uppsala.name, DEMO_INSTITUTIONS.melbourne.name);
    const again = await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg);
    expect(again.ready.peerId).toBe(before.peerId);
    expect(again.ready.network).toBe('demo');
    await waitUntilServing(DEMO_INSTITUTIONS.freiburg.name);
  });
});

describe('the network rejects', () => {
  let stranger: RunningDemoNode;

  beforeAll(async () => {
    stranger = await network.startNode('stranger', { name: 'Nobody', at: '0,0', address: getLoopbackAddress(1, 21) });
  });

  const count = async () => (await listing()).length;

  it('an invitation that was used by another node', async () => {
    const before = await count();
    const line = await network.invite('Guest Institute', '50,10');
    await network.startNode('guest', { name: 'Guest Institute', at: '50,10', address: getLoopbackAddress(1, 14) });
    await network.node('guest').command('join', line);
    expect((await expectCommandFailure(stranger.command('join', line))).code).toBe('join/used-invitation');
    // The node that used the invitation may repeat the request, in case the response was lost.
    expect(await network.node('guest').command('join', line)).toMatchObject({ name: 'Guest Institute' });
    expect(await count()).toBe(before + 1);
  });

  it("a member that presents another institution's invitation, which stays valid", async () => {
    const line = await network.invite('Second Institute', '51,11');
    const refused = await expectCommandFailure(network.node('guest').command('join', line));
    expect([refused.code, refused.message]).toEqual([
      'join/already-member',
      'This node is already a member of the network, as Guest Institute.',
    ]);
    const { invitations } = (await runCoordinatorCommand(network, 'invitations')) as {
      invitations: { name: string; usedBy?: string }[];
    };
    expect(invitations.find(({ name }) => name === 'Second Institute')).not.toHaveProperty('usedBy');
  });

  it('a member that presents the invitation of another network of the same name', async () => {
    const other = new DemoNetwork({
      folder: join(scratch.path, 'other'),
      logLevel: 'silent',
      port: 0,
    });
    await other.startCoordinator();
    const line = await other.invite('Guest Institute', '50,10');
    expect(parseInvitation(line).network).toBe('demo');
    const refused = await expectCommandFailure(network.node('guest').command('join', line));
    expect(refused.code).toBe('join/other-network');
    expect((await report('guest')).network).toMatchObject({ registered: true });
    expect(await runCoordinatorCommand(other, 'stop')).toEqual({ stopped: true });
    expect((await other.coordinator?.exited)?.code).toBe(0);
  });

  it('an invitation that has expired', async () => {
    const line = await network.invite('Late Institute', undefined, '1s');
    const { expiresAt } = parseInvitation(line);
    await eventually('the invitation has expired', () => Date.now() > expiresAt);
    expect((await expectCommandFailure(stranger.command('join', line))).code).toBe('trust/invitation-expired');
  });

  it('an invitation with a changed character, and one signed by another key', async () => {
    const line = await network.invite('Changed Institute', undefined);
    const changed = `${line.slice(0, -8)}${line.at(-8) === 'A' ? 'B' : 'A'}${line.slice(-7)}`;
    expect((await expectCommandFailure(stranger.command('join', changed))).code).toBe('trust/invitation-malformed');
    const forger = await NodeKey.generate();
    const forged = issueInvitation(forger, { ...parseInvitation(line), lobby: addresses.lobby });
    // The forged invitation names the forger as coordinator, which does not match the peer at the lobby address.
    await expectCommandFailure(stranger.command('join', forged));
    expect((await report('stranger')).network).toBeNull();
  });

  it("a non-member that guesses a secret or connects to the members' ports", async () => {
    const before = await count();
    const coordinator = parseInvitation(await network.invite('Real Institute', undefined)).coordinator;
    const key = await NodeKey.generate();
    const host = await createLibp2pHost(
      { key, gate: allowAllPeersGate, check: undefined, log, clock },
      {
        listen: [`/ip4/${getLoopbackAddress(1, 22)}/tcp/0`],
        announce: [],
        keptPorts: undefined,
        gossip: false,
        dht: false,
      },
    );
    await host.start();
    try {
      await host.connect(coordinator, addresses.lobby, createTimeoutSignal(PROCESS_HANG_MS));
      const request = {
        network: 'demo',
        secret: randomBytes(32).toString('hex'),
        version: packageVersion(),
        addresses: [],
        publicUrl: null,
      };
      await expect(
        callPeer(host, coordinator, joinCall, request, createTimeoutSignal(PROCESS_HANG_MS)),
      ).rejects.toMatchObject({
        code: 'join/unknown-invitation',
      });
      await host.disconnect(coordinator);
      await expect(
        host.connect(coordinator, addresses.network, createTimeoutSignal(PROCESS_HANG_MS)),
      ).rejects.toThrow();
      // Freiburg was restarted as a member, so its ready message lists its peer addresses.
      const { peerId, addresses: peerAddresses } = network.node('freiburg').ready;
      expect(peerAddresses.length).toBeGreaterThan(0);
      await expect(host.connect(peerId, peerAddresses, createTimeoutSignal(PROCESS_HANG_MS))).rejects.toThrow();
    } finally {
      await host.stop();
    }
    expect(await count()).toBe(before);
  });

  it('a revoked node, immediately and after its restart, and gives it the reason', async () => {
    const guest = network.node('guest');
    const { peerId } = guest.ready;
    await runJsonCommand('galaxy-coordinator', [
      ...['revoke', peerId, '--reason', 'key was stolen', '--data', network.folderOf('coordinator')],
    ]);
    expect((await listed('Guest Institute')).state).toBe('revoked');
    const cutOff = (why: RegExp) =>
      eventually('the guest is cut off and knows why', async () => {
        const { network: mine, peers } = await report('guest');
        return mine?.registered === false && why.test(mine.problem ?? '') && peers.every(({ connected }) => !connected);
      });
    await cutOff(/was revoked from the network: key was stolen/);
    await eventually('no member is connected to it', async () => {
      const { peers } = await report('uppsala');
      return !peers.some(({ name, connected }) => name === 'Guest Institute' && connected);
    });
    await guest.program.stop();
    await network.startNode('guest', { name: 'Guest Institute', at: '50,10', address: getLoopbackAddress(1, 14) });
    // No member accepts the node's connections any more, but the node has stored its revocation.
    await cutOff(/was revoked from the network: key was stolen/);
    await waitUntilServing(
      DEMO_INSTITUTIONS.uppsala.name,
      DEMO_INSTITUTIONS.freiburg.name,
      DEMO_INSTITUTIONS.melbourne.name,
    );
  });

  it('a node that was revoked while offline, and gives it the reason when it starts', async () => {
    const place = { name: 'Sleeping Institute', at: '50,10', address: getLoopbackAddress(1, 15) };
    const sleeper = await network.startNode('sleeper', place);
    await network.join('sleeper');
    await sleeper.program.stop();
    await runJsonCommand('galaxy-coordinator', [
      ...['revoke', sleeper.ready.peerId, '--reason', 'closed', '--yes', '--data', network.folderOf('coordinator')],
    ]);
    await network.startNode('sleeper', place);
    await eventually('it knows why', async () =>
      /was revoked from the network: closed/.test((await report('sleeper')).network?.problem ?? ''),
    );
  });
});
