/** Makes directory changes through any node, and checks that the active coordinator has every acknowledged one. */

import { COORDINATOR_STORE_NAMESPACES } from '../../../coordinator/namespaces.js';
import { hashApiKey } from '../../../node/accounts/auth/api-keys.js';
import { NODE_DATABASE_NAMESPACES } from '../../../node/namespaces.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { InvariantViolation } from '../checks.js';
import type { CoordinatorMachine } from '../coordinator-machine.js';
import type { NodeMachine } from '../node-machine.js';
import { SIM_USER_PASSWORD } from '../user.js';
import type { SimCluster } from '../world.js';

interface TrackedAccount {
  name: string;
  account: string;
  node: NodeMachine;
  formerHashes: string[];
  revokedKeys: string[];
  isBusy?: boolean;
}

export class AcknowledgedDirectoryChanges {
  readonly accounts: TrackedAccount[] = [];
  private readonly revoked: Pick<NodeMachine, 'name' | 'key'>[] = [];

  constructor(private readonly world: SimCluster) {}

  async signUp(name: string, node: NodeMachine): Promise<TrackedAccount> {
    const request = { email: `${name}@example.org`, username: name, password: SIM_USER_PASSWORD };
    const { account } = await node.ask(({ accounts }) => accounts.signUp(request));
    const tracked = { name, account, node, formerHashes: [], revokedKeys: [] };
    this.accounts.push(tracked);
    this.world.trace.step(`${name} signs up at ${node.name}`);
    return tracked;
  }

  /** Changes the password hash. The same password suffices, because each hash has a new salt. */
  async changePassword({ name, account, node, formerHashes }: TrackedAccount): Promise<void> {
    const former = await node.ask(async ({ accounts, log }) => {
      const hash = (await log.view(account)).get('account', account)?.passwordHash;
      await accounts.changePassword(account, { password: SIM_USER_PASSWORD });
      return hash;
    });
    if (former !== undefined) formerHashes.push(former);
    this.world.trace.step(`${name} changes the password`);
  }

  async revokeKey({ name, account, node, revokedKeys }: TrackedAccount): Promise<void> {
    const key = await node.ask(({ accounts }) => accounts.keys.create(account));
    await node.ask(({ accounts }) => accounts.keys.revokeAll(account));
    revokedKeys.push(hashApiKey(key));
    this.world.trace.step(`${name} revokes a key`);
  }

  async revokeNode(node: Pick<NodeMachine, 'name' | 'key'>, at = this.world.coordinator): Promise<void> {
    await at.command((coordinator) => coordinator.revoke(node.key.peerId, 'its key was stolen', true));
    this.revoked.push(node);
    this.world.trace.step(`${at.name} revokes ${node.name}`);
  }

  async check(): Promise<void> {
    const { coordinator } = this.world;
    const { directory, registry } = coordinator.parts;
    const lost = (what: string) => new InvariantViolation('nothing acknowledged is lost', what, [coordinator.name]);
    for (const { name, account, formerHashes, revokedKeys } of this.accounts) {
      const known = await directory.byId(account);
      if (known === undefined) throw lost(`the account of ${name}`);
      if ((await directory.find(name))?.account !== account)
        throw new InvariantViolation('a name has one owner', name, [coordinator.name]);
      if (formerHashes.includes(known.passwordHash)) throw lost(`the new password of ${name}`);
      for (const hash of revokedKeys) if (!(await directory.isKeyRevoked(hash))) throw lost(`a revocation of ${name}`);
    }
    for (const { name, key } of this.revoked) {
      if (registry.get(key.peerId)?.record.state !== 'revoked') throw lost(`the revocation of ${name}`);
    }
  }
}

/**
 * Checks that the standby's disk matches the coordinator's, and that no member still stores changes for the standby.
 */
export function checkStandbyCopy({ coordinator, nodes }: SimCluster, standby: CoordinatorMachine): void {
  const { accounts, emails, usernames, homes, keys, members, receipts } = COORDINATOR_STORE_NAMESPACES;
  const broken = (what: string) =>
    new InvariantViolation('the standby has everything', what, [coordinator.name, standby.name]);
  for (const ns of [accounts, emails, usernames, homes, keys, members, receipts, ACCOUNT_LOG_DB_NAMESPACES.entry]) {
    const [theirs, ours] = [coordinator.rowsOf(ns), standby.rowsOf(ns)];
    const key = Object.keys({ ...theirs, ...ours }).find((one) => theirs[one] !== ours[one]);
    if (key !== undefined) throw broken(`${ns}/${key} differs`);
  }
  for (const [key, endedAt] of Object.entries(coordinator.rowsOf(ACCOUNT_LOG_DB_NAMESPACES.blob))) {
    const [blob = ''] = key.split('/');
    if (endedAt === '' && coordinator.hasBlob(blob) !== standby.hasBlob(blob))
      throw broken(`only one coordinator machine has ${blob}`);
  }
  const holder = nodes.find(
    (node) => node.isRunning && Object.keys(node.rowsOf(NODE_DATABASE_NAMESPACES.deposits)).length > 0,
  );
  if (holder !== undefined) throw broken(`${holder.name} still holds deposits`);
}
