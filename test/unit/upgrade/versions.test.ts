/** Tests which versions can share a network, and which side is told to upgrade when they cannot. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatPeerVersionSkew } from '../../../bin/shared-commands/peers-behind.js';
import { findVersionIncompatibility } from '../../../coordinator/members/versions.js';
import { formatCoordinatorVersionWarning } from '../../../node/status/version-text.js';
import { packageVersion } from '../../../protocol/runtime/package.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import {
  joinPeer,
  openRegistration,
  presentInvitation,
  startCoordinator,
  type TestCoordinator,
  type TestPeer,
  temporaryFolder,
} from '../../fixtures/coordinator/support.js';

const FIRST = { version: '0.1.0' };
const SECOND = { version: '0.2.0', oldest: '0.1.0' };
const THIRD = { version: '0.3.0', oldest: '0.2.0' };

describe('versions in one network', () => {
  it('consecutive versions are compatible, whichever is the coordinator', () => {
    for (const other of [FIRST, SECOND, THIRD]) {
      expect([findVersionIncompatibility(other, SECOND), findVersionIncompatibility(SECOND, other)]).toEqual([
        undefined,
        undefined,
      ]);
    }
  });

  it('where there is no common version, the older side is named', () => {
    const data = { version: '0.1.0', needed: '0.2.0' };
    expect(findVersionIncompatibility(FIRST, THIRD)).toMatchObject({ code: 'protocol-version', data });
    expect(findVersionIncompatibility(THIRD, FIRST)).toMatchObject({ code: 'coordinator-version', data });
    expect(findVersionIncompatibility(FIRST, SECOND, [{ ...THIRD, name: 'Oslo' }])).toMatchObject({
      code: 'protocol-version',
      data,
    });
  });

  it('a node reports whether it or its coordinator is older', () => {
    expect(formatCoordinatorVersionWarning('0.9.0', '0.10.0')).toEqual([
      expect.stringMatching(/^This node is behind: it runs 0\.9\.0/),
    ]);
    expect(formatCoordinatorVersionWarning('0.10.0', '0.9.0')).toEqual([
      expect.stringMatching(/^The coordinator is behind/),
    ]);
    expect([
      formatCoordinatorVersionWarning('0.2.0', '0.2.0'),
      formatCoordinatorVersionWarning('0.2.0', undefined),
    ]).toEqual([[], []]);
  });

  it('the list of older nodes excludes drained, revoked and never registered ones, and names at most ten', () => {
    const peer = { name: 'Oslo', version: '0.1.0', state: 'serving', presence: 'alive' };
    const others = [{ presence: 'left' }, { state: 'revoked' }, { version: '' }].map((one) => ({ ...peer, ...one }));
    expect(formatPeerVersionSkew('0.2.0', others)).toEqual([]);
    expect(formatPeerVersionSkew('0.2.0', Array(12).fill(peer))).toEqual([expect.stringMatching(/\) and 2 more$/)]);
  });
});

describe('a coordinator', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let coordinator: TestCoordinator;
  const peers: TestPeer[] = [];
  const join = async (name: string) => {
    const peer = await joinPeer(coordinator, { name });
    peers.push(peer);
    return peer;
  };

  beforeAll(async () => {
    folder = await temporaryFolder();
    coordinator = await startCoordinator(folder.path);
  });
  afterAll(async () => {
    for (const { host } of peers) await host.stop();
    await coordinator.stop();
    await folder.remove();
  });

  it('rejects a join from an incompatible version without consuming the invitation', async () => {
    const { line } = await coordinator.invite({ name: 'Later' });
    const far = { version: '99.0.0', oldest: '98.0.0' };
    await expect(presentInvitation(await NodeKey.generate(), line, null, far)).rejects.toThrow(
      `The coordinator runs version ${packageVersion()}, but the network needs 98.0.0 or later.`,
    );
    expect(await presentInvitation(await NodeKey.generate(), line)).toMatchObject({ name: 'Later' });
  });

  it('names its version in the welcome, and names the member that a newer node cannot work with', async () => {
    const [oslo, turku] = [await join('Oslo'), await join('Turku')];
    expect((await openRegistration(oslo, { version: '0.6.0' })).first).toMatchObject({
      kind: 'welcome',
      version: packageVersion(),
    });
    expect((await openRegistration(turku, { version: '99.0.0', oldest: packageVersion() })).first).toMatchObject({
      code: 'register/member-version',
      message: `Oslo runs version 0.6.0; this node requires its peers to run ${packageVersion()} or later.`,
    });
    const behind = coordinator.peers().peers.filter(({ isBehind }) => isBehind);
    expect(behind.map(({ name }) => name)).toEqual(['Oslo']);
  });
});
