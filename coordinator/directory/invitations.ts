/**
 * Single-use invitations for nodes. Only a hash of the secret is stored, so a stolen store cannot be used to join.
 * Redeeming is atomic: the invitation, node number, peer record and credential are stored under a lock before the
 * credential is returned. A PeerId that presents its invitation again gets the same credential, because the first
 * response may have been lost.
 * Used and expired invitations are retained for 30 days, so that a rejection can state the reason.
 */

import { z } from 'zod';
import { networkJoinErrors } from '../../protocol/calls/join-errors.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import {
  COORDINATOR_STORAGE_FAILURE_DOMAIN,
  issueMemberCredential,
  MEMBER_CREDENTIAL_GRACE_MS,
} from '../../protocol/trust/credential.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { hashInvitationSecret, issueInvitation } from '../../protocol/trust/invitation.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { coordinatorErrors } from '../errors.js';
import type { LatLon } from '../members/location.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorSerialNumberCounters } from './counters.js';
import { normaliseLoginName } from './name-index.js';

const invitationSchema = z.object({
  name: z.string(),
  location: z.object({ lat: z.number(), lon: z.number() }).nullable(),
  createdAt: z.number(),
  expiresAt: z.number(),
  used: z.object({ peerId: z.string(), at: z.number(), nodeNumber: z.number(), credential: z.string() }).optional(),
});
type StoredInvitation = z.output<typeof invitationSchema>;

const RETENTION_MS = 30 * 24 * 3600 * 1000;
const PRUNE_EVERY_MS = 24 * 3600 * 1000;
const INVITATIONS_MAX = 10_000;
const PRUNE_BATCH_SIZE = 1000;

export interface RedeemedInvitation {
  credential: string;
  nodeNumber: number;
  name: string;
  /** Whether this PeerId had already redeemed the invitation. */
  again: boolean;
}

export interface NodeInvitationSummary {
  /** A short id: the first 8 hex digits of the secret's hash. */
  id: string;
  name: string;
  createdAt: number;
  expiresAt: number;
  usedBy?: string;
}

export interface InvitationIssuedOrWithdrawnEvent {
  name: string;
  what: 'made' | 'withdrawn';
}

export interface NodeInvitationServiceDeps {
  store: KeyValueStore;
  clock: Clock;
  random: Random;
  log: Logger;
  signer: Signer;
  counters: CoordinatorSerialNumberCounters;
  members: Pick<NodeMembershipList, 'merge' | 'get' | 'revocationOf'>;
  /** Rejects if another coordinator may be active. */
  requireAuthority: () => Promise<void>;
  /** Returns extra operations for the batch that makes a peer a member. */
  memberOps: (peer: { peerId: string; name: string; nodeNumber: number }) => KeyValueWriteOp[];
}

export class NodeInvitationService implements LifecycleService {
  private readonly locks = new KeyedMutex();
  private readonly listeners = new Listeners<InvitationIssuedOrWithdrawnEvent>();
  private readonly background: BackgroundTasks;

  constructor(
    private readonly deps: NodeInvitationServiceDeps,
    private readonly options: { network: string },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    this.background.repeat('delete expired invitations', {
      clock: this.deps.clock,
      pass: () => this.prune().then(() => PRUNE_EVERY_MS),
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
    await this.locks.take('prune', async () => {});
  }

  /**
   * Creates an invitation and returns the text that a node needs to join.
   * @throws `coordinator/reserved-name`, `coordinator/too-many-invitations`, `coordinator/unheard`
   */
  async create(invitation: {
    name: string;
    location: LatLon | null;
    lifeMs: number;
    lobby: readonly string[];
    networkUrl?: string | undefined;
  }): Promise<{ line: string; expiresAt: number }> {
    // A coordinator recreated from its key withdraws all invitations when the first member registers, so create none
    // before then.
    this.deps.counters.assertHeard();
    await this.deps.requireAuthority();
    if (normaliseLoginName(invitation.name) === normaliseLoginName(COORDINATOR_STORAGE_FAILURE_DOMAIN)) {
      throw coordinatorErrors('reserved-name', { name: COORDINATOR_STORAGE_FAILURE_DOMAIN });
    }
    if ((await this.prune()) >= INVITATIONS_MAX) {
      throw coordinatorErrors('too-many-invitations', { max: INVITATIONS_MAX });
    }
    const secret = randomHex(this.deps.random, 16);
    const now = this.deps.clock.now();
    const expiresAt = now + invitation.lifeMs;
    const { name, location } = invitation;
    const line = issueInvitation(this.deps.signer, {
      network: this.options.network,
      lobby: [...invitation.lobby],
      networkUrl: invitation.networkUrl,
      secret,
      name,
      location,
      expiresAt,
    });
    await this.deps.store.commit([
      this.op(hashInvitationSecret(secret), { name, location, createdAt: now, expiresAt }),
    ]);
    this.listeners.tell({ name, what: 'made' });
    return { line, expiresAt };
  }

  /**
   * Redeems an invitation and issues the node's credential.
   * @throws `join/unknown-invitation`, `join/used-invitation`, `join/expired-invitation`, `join/already-member`,
   * `join/revoked`, `coordinator/numbers-exhausted`
   */
  async redeem(secret: string, peerId: string, checkJoiner?: () => Promise<void>): Promise<RedeemedInvitation> {
    const key = hashInvitationSecret(secret);
    // Also lock the PeerId, so that presenting two invitations concurrently cannot yield two node numbers.
    return this.locks.take([key, peerId], async () => {
      const found = await this.read(key);
      if (found === undefined) throw networkJoinErrors('unknown-invitation');
      if (this.deps.members.revocationOf(peerId) !== undefined) throw networkJoinErrors('revoked');
      if (found.used !== undefined) {
        if (found.used.peerId !== peerId) throw networkJoinErrors('used-invitation');
        await this.deps.members.merge([found.used.credential]);
        // Prefer the member's current credential, which may have been renewed since the invitation was redeemed.
        const credential = this.deps.members.get(peerId)?.token ?? found.used.credential;
        return { credential, nodeNumber: found.used.nodeNumber, name: found.name, again: true };
      }
      const now = this.deps.clock.now();
      if (now >= found.expiresAt) throw networkJoinErrors('expired-invitation');
      // A member must not change its name, which placement rules and receipts refer to. It may rejoin only once its
      // credential can no longer be renewed.
      const member = this.deps.members.get(peerId)?.credential;
      if (member !== undefined && now < member.expiresAt + MEMBER_CREDENTIAL_GRACE_MS) {
        throw networkJoinErrors('already-member', { name: member.name });
      }
      await this.deps.requireAuthority();
      // Only the holder of a valid invitation gets this far, and a rejection leaves the invitation unused.
      await checkJoiner?.();
      const { number: nodeNumber, op } = this.deps.counters.nextNodeNumber();
      const { token } = issueMemberCredential(
        this.deps.signer,
        { network: this.options.network, peerId, name: found.name, nodeNumber, location: found.location },
        now,
      );
      const used: StoredInvitation = { ...found, used: { peerId, at: now, nodeNumber, credential: token } };
      await this.deps.store.commit([
        op,
        this.op(key, used),
        ...this.deps.memberOps({ peerId, name: found.name, nodeNumber }),
      ]);
      // If the coordinator crashes after the commit but before adding the credential to the member list, the joining
      // node retries, which adds it.
      await this.deps.members.merge([token]);
      return { credential: token, nodeNumber, name: found.name, again: false };
    });
  }

  /**
   * Withdraws an unused invitation.
   * @throws `coordinator/unknown-invitation`, `coordinator/invitation-used`
   */
  async withdraw(id: string): Promise<NodeInvitationSummary> {
    const known = (await this.all()).find(({ open }) => open.id === id);
    if (known === undefined) throw coordinatorErrors('unknown-invitation', { id });
    return this.locks.take([known.key], async () => {
      const found = await this.read(known.key);
      if (found === undefined) throw coordinatorErrors('unknown-invitation', { id });
      if (found.used !== undefined) throw coordinatorErrors('invitation-used', { name: found.name });
      await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.invitations, key: known.key, delete: true }]);
      this.listeners.tell({ name: found.name, what: 'withdrawn' });
      return known.open;
    });
  }

  /** Locks all unused invitations and passes the operations that delete them to `write`, which must commit them. */
  async withdrawAll(write: (withdrawals: KeyValueWriteOp[]) => Promise<void>): Promise<void> {
    const now = this.deps.clock.now();
    const open = (await this.all()).filter((one) => one.open.usedBy === undefined && one.open.expiresAt > now);
    const keys = open.map(({ key }) => key);
    await this.locks.take(keys, async () => {
      const withdrawals: KeyValueWriteOp[] = [];
      for (const key of keys) {
        const found = await this.read(key);
        if (found === undefined || found.used !== undefined) continue;
        withdrawals.push({ ns: COORDINATOR_STORE_NAMESPACES.invitations, key, delete: true });
      }
      await write(withdrawals);
    });
  }

  onChange(listener: (change: InvitationIssuedOrWithdrawnEvent) => void): Cancel {
    return this.listeners.add(listener);
  }

  /** Lists all invitations, oldest first. */
  async list(): Promise<NodeInvitationSummary[]> {
    return (await this.all()).map(({ open }) => open).sort((a, b) => a.createdAt - b.createdAt);
  }

  private async all(): Promise<{ key: string; open: NodeInvitationSummary }[]> {
    const all: { key: string; open: NodeInvitationSummary }[] = [];
    for await (const [key, value] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.invitations)) {
      const { name, createdAt, expiresAt, used } = invitationSchema.parse(parseStoredJson(value));
      const open = { id: key.slice(0, 8), name, createdAt, expiresAt, ...(used ? { usedBy: used.peerId } : {}) };
      all.push({ key, open });
    }
    return all;
  }

  /** Deletes invitations that were used or expired long ago, and returns how many remain. */
  private prune(): Promise<number> {
    return this.locks.take('prune', async () => {
      const before = this.deps.clock.now() - RETENTION_MS;
      let left = 0;
      let deletions: KeyValueWriteOp[] = [];
      for await (const [key, value] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.invitations)) {
        const { used, expiresAt } = invitationSchema.parse(parseStoredJson(value));
        if ((used?.at ?? expiresAt) >= before) left += 1;
        else deletions.push({ ns: COORDINATOR_STORE_NAMESPACES.invitations, key, delete: true });
        if (deletions.length < PRUNE_BATCH_SIZE) continue;
        await this.deps.store.commit(deletions);
        deletions = [];
      }
      await this.deps.store.commit(deletions);
      return left;
    });
  }

  private async read(key: string): Promise<StoredInvitation | undefined> {
    const found = parseStoredJson<unknown>(await this.deps.store.get(COORDINATOR_STORE_NAMESPACES.invitations, key));
    return found === undefined ? undefined : invitationSchema.parse(found);
  }

  private op(key: string, value: StoredInvitation): KeyValueWriteOp {
    return { ns: COORDINATOR_STORE_NAMESPACES.invitations, key, value: JSON.stringify(value) };
  }
}
