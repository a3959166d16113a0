/** Runs the independent protocol client in test/conformance/second-client against real processes. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { buildManifestFromContent, computeIdFromManifest, fetchBlob } from '../conformance/second-client/blobs.js';
import { connect, createHost, joinWithInvitation, type Membership } from '../conformance/second-client/client.js';
import { fetchMembers } from '../conformance/second-client/members.js';
import { type Peer, register } from '../conformance/second-client/registration.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, signUpTestUser } from '../support/stand-alone.js';

const SMALL = 'hello\n';
/** Content that spans three different chunks, of which the last is partial. */
const LARGE = Array.from({ length: 350_000 }, (_, line) => `${line}\n`).join('');
const SOURCES = ['the repository', 'a node'] as const;
/** Polling options for asynchronous uploads, replication and member list updates. */
const POLL = { timeout: PROCESS_HANG_MS, interval: 300 };

const scratch = scratchFolder('galaxy-second-client-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const host = await createHost();
const other = await createHost();
let line: string;
let membership: Membership;
let peers: Map<string, Peer>;

const idOfText = (text: string) => computeIdFromManifest(buildManifestFromContent(Buffer.from(text)));

function reach(source: (typeof SOURCES)[number]) {
  if (source === 'the repository')
    return connect(host, membership.invitation.coordinator, membership.coordinatorAddresses);
  const { peerId } = network.node('uppsala').ready;
  return connect(host, peerId, peers.get(peerId)?.addresses ?? []);
}

beforeAll(async () => {
  const [, node] = await Promise.all([
    network.startCoordinator(),
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
  ]);
  [line] = await Promise.all([network.invite('Reader', undefined), network.join('uppsala')]);
  const { visitor, history } = await signUpTestUser(node.ready.url, 'ada');
  for (const text of [SMALL, LARGE]) await visitor.paste(history, text, { ext: 'txt' });
});

afterAll(async () => {
  await Promise.all([host.stop(), other.stop(), killAllPrograms()]);
  scratch.remove();
});

describe('a client that shares no code with the product', () => {
  it('joins with an invitation, which no other key can use afterwards', async () => {
    membership = await joinWithInvitation(host, line);
    expect(membership.credential).toMatchObject({ network: 'demo', name: 'Reader', nodeNumber: 2 });
    await expect(joinWithInvitation(other, line)).rejects.toMatchObject({ code: 'join/used-invitation' });
  });

  it('registers and receives the list of serving nodes', async () => {
    peers = await register(await reach('the repository'), membership);
    expect(peers.get(network.node('uppsala').ready.peerId)?.state).toBe('serving');
    expect(await network.peers()).toContainEqual(expect.objectContaining({ name: 'Reader', state: 'joining' }));
  });

  it('gets a member list with a revocation from the repository and a node, and computes the same list version', async () => {
    const { credential } = await joinWithInvitation(other, await network.invite('Former', undefined));
    await sendControlCommand(network.folderOf('coordinator'), 'revoke', {
      acceptsLoss: true,
      who: credential.peerId,
      reason: 'it has left',
    });
    for (const source of SOURCES) {
      await vi.waitFor(async () => {
        const { members, revoked } = await fetchMembers(await reach(source), membership.invitation);
        expect(members.map(({ name }) => name).sort()).toEqual(['Reader', DEMO_INSTITUTIONS.uppsala.name]);
        expect(revoked).toMatchObject([{ peerId: credential.peerId }]);
      }, POLL);
    }
  });

  it.each(SOURCES)('fetches and verifies a small blob and one of several chunks from %s', async (source) => {
    for (const text of [SMALL, LARGE]) {
      const bytes = await vi.waitFor(async () => fetchBlob(await reach(source), idOfText(text)), POLL);
      expect(bytes.equals(Buffer.from(text))).toBe(true);
    }
    await expect(fetchBlob(await reach(source), idOfText('unknown'))).rejects.toMatchObject({
      code: 'blobs/not-found',
    });
  });
});
