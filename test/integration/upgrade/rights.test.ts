/** The permitted writers of an institution's log, and roles and quotas across an upgrade from 0.2.0. */

import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { type NodeCore, openNodeCore } from '../../../node/app/core.js';
import { writeJoinedNetworkRecord } from '../../../node/network/network-record.js';
import { NODE_OPTIONS } from '../../../node/options.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { createLogSegmentAuthenticator } from '../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../protocol/log/store-account-log.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../protocol/runtime/random.js';
import { writeDatabaseFormatVersion } from '../../../protocol/runtime/store/migrations/store-format.js';
import { type KeyValueStore, openStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { issueMemberCredential } from '../../../protocol/trust/credential.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';
import { getInstitutionRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { issueLease } from '../../../protocol/trust/lease.js';
import { toHexEntityId } from '../../fixtures/protocol/log/fixture.js';
import { isNeverErased } from '../../support/open-guards.js';
import { scratchFolder } from '../../support/processes.js';

const scratch = scratchFolder('galaxy-rights-');
afterAll(() => scratch.remove());

const keyOf = (seed: number) => NodeKey.fromSeed(new Uint8Array(32).fill(seed));
const [coordinator, member, outsider] = [await keyOf(1), await keyOf(2), await keyOf(3)];
const UPPSALA = getInstitutionRoleGroupQuotaLogId('Uppsala');
const [ADA, BEN] = [toHexEntityId(1), toHexEntityId(2)];
const trust = createLogSegmentAuthenticator({
  signer: outsider,
  coordinator: () => coordinator.peerId,
  origin: undefined,
});

/** Returns a credential that was issued in 1970 and has therefore expired. */
const credentialOf = (peerId: string, name: string, signer = coordinator) =>
  issueMemberCredential(signer, { network: 'lab', peerId, name, nodeNumber: 1, location: null }, 0).token;
const leaseOf = (node: NodeKey, credential?: string) =>
  issueLease(node, { account: UPPSALA, epoch: 0, node: node.peerId, credential }, 0);
const check = (lease: string, epoch = 0) =>
  trust.checkLease(lease, { account: UPPSALA, epoch, writer: toHexEntityId(9) });
const role = (name: string, users: string[]) => ({ name, description: '', type: 'admin', users });

async function newNode(name: string) {
  const dataFolder = join(scratch.path, name);
  await initFolder('node', dataFolder, { name: 'node.yml', text: '' }, new Date(0));
  const options = loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: 'NOTHING_', flags: { dataFolder } });
  const folder = () => DataFolder.open(dataFolder, 'node');
  return {
    async run<T>(work: (core: NodeCore) => Promise<T>): Promise<T> {
      const core = await openNodeCore(options, folder(), { clock, random, logger: log });
      return work(core).finally(() => core.lifecycle.stop());
    },
    /** Changes the store as 0.2.0 would. The next run upgrades it. */
    async inFormat2(work: (store: KeyValueStore) => Promise<void>): Promise<void> {
      folder().setFormat(2);
      writeDatabaseFormatVersion(join(dataFolder, 'store'), 2);
      const store = await openStore(join(dataFolder, 'store'));
      await work(store).finally(() => store.close());
    },
  };
}

const joinUppsala = ({ store, key }: NodeCore) =>
  writeJoinedNetworkRecord(store, {
    network: 'lab',
    coordinator: coordinator.peerId,
    addresses: [],
    networkUrl: 'http://127.0.0.1',
    networkKey: '0'.repeat(64),
    credential: credentialOf(key.peerId, 'Uppsala'),
    nodeNumber: 1,
    name: 'Uppsala',
    location: null,
    joinedAt: 0,
  });

it("a segment stays valid after its writer's credential has expired", () => {
  expect(check(leaseOf(member, credentialOf(member.peerId, 'Uppsala')))).toEqual({ node: member.peerId });
});

it.each([
  ['no credential', leaseOf(outsider), 0],
  ["another institution's credential", leaseOf(outsider, credentialOf(outsider.peerId, 'Lyon')), 0],
  ["another node's credential", leaseOf(outsider, credentialOf(member.peerId, 'Uppsala')), 0],
  ['a credential that it signed itself', leaseOf(outsider, credentialOf(outsider.peerId, 'Uppsala', outsider)), 0],
  ["a home's lease", issueLease(coordinator, { account: UPPSALA, epoch: 1, node: outsider.peerId }, 0), 1],
])('a writer with %s is refused', (_what, lease, epoch) => {
  expect(() => check(lease, epoch)).toThrow(expect.objectContaining({ code: 'trust/wrong-signer' }));
});

it.each(['standalone', 'just joined', 'member'])(
  'a %s node keeps its roles and quotas when it is upgraded again after an earlier release took it back to 0.2.0',
  async (state) => {
    const node = await newNode(state);
    // Use more role members than fit in one log entry.
    const users = Array.from({ length: 5000 }, (_, index) => toHexEntityId(5000 - index));
    const { kept, purged } = await node.run(async (core) => {
      const { roles, quotas } = core.accounts;
      await quotas.create({
        name: 'all',
        description: '',
        amount: 7,
        operation: '=',
        defaultFor: 'registered',
        users: [],
        groups: [],
      });
      if (state !== 'standalone') await joinUppsala(core);
      return { kept: await roles.create(role('kept', users)), purged: await roles.create(role('purged', [ADA])) };
    });
    if (state === 'member') await node.run(async () => {});

    await node.inFormat2(async (store) => {
      // The `upgrade --undo` of those releases wrote each row twice.
      const exported = ['role', 'exported.role'].flatMap((ns) =>
        [kept, purged].map((row) => ({ ns, key: row.id, value: JSON.stringify(row) })),
      );
      await store.commit(exported);
      const added = { ...purged, id: toHexEntityId(77), name: 'new' };
      await store.commit([
        { ns: 'role', key: kept.id, value: JSON.stringify({ ...kept, users: [BEN] }) },
        { ns: 'role', key: purged.id, delete: true },
        { ns: 'role', key: added.id, value: JSON.stringify(added) },
      ]);
    });

    await node.run(async ({ accounts: { roles, quotas } }) => {
      expect([roles.namesOf(ADA).roles, roles.namesOf(BEN).roles, quotas.limitOf(ADA)]).toEqual([['new'], ['kept'], 7]);
    });
  },
);

it("the upgrade deletes an outsider's segment that the older version had stored", async () => {
  const node = await newNode('holder');
  await node.run(joinUppsala);
  const { id } = await node.run(({ accounts }) => accounts.roles.create(role('cohort', [ADA])));
  await node.inFormat2(async (store) => {
    const leases = { current: () => ({ account: UPPSALA, epoch: 0, token: leaseOf(outsider) }) };
    const stored = await openAccountLog(
      { store, clock, random, log, leases, trust, secrets: undefined, releaseGate: undefined, isErased: isNeverErased },
      { folder: '' },
    );
    await stored.append(UPPSALA, () => [{ type: 'institution_role.saved', payload: { id, users: { [BEN]: 1 } } }]);
    await stored.stop?.();
    // Version 0.2.0 records reducer version 10 for accounts whose entries it has applied.
    const row = {
      ...parseStoredJson<object>(await store.get(ACCOUNT_LOG_DB_NAMESPACES.account, UPPSALA)),
      reducer: 10,
    };
    await store.commit([{ ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: UPPSALA, value: JSON.stringify(row) }]);
  });
  await node.run(async ({ accounts }) => expect(accounts.roles.get(id)?.users).toEqual([ADA]));
});
