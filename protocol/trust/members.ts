/**
 * The member list: a set of signed credentials and revocations. Each is verified by its own signature, so any peer may
 * supply it. Merging is order-independent: a PeerId's newest credential wins, and a revocation permanently overrides
 * all its credentials. Changes are persisted before they become visible.
 */
import { createHash } from 'node:crypto';
import { type DomainError, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import {
  getCredentialValidity,
  type MemberCredential,
  type MemberCredentialValidity,
  verifyMemberCredential,
} from './credential.js';
import { trustErrors } from './errors.js';
import { type MemberRevocation, verifyMemberRevocation } from './revocation.js';

export interface NodeMembershipListDeps {
  store: KeyValueStore;
  log: Logger;
}

export interface NodeMembershipListOptions {
  network: string;
  /** PeerId of the coordinator, which is the only valid signer and is always admitted. */
  coordinator: string;
  /** The store namespace in which the member list is saved. */
  namespace: string;
  membersMax?: number;
}

export interface MemberNodeCredential {
  credential: MemberCredential;
  token: string;
}

export interface SignedNodeRevocation {
  revocation: MemberRevocation;
  token: string;
}

/** A summary of the member list. It is equal for equal content, regardless of merge order. */
export interface NodeMembershipListDigest {
  /** Hexadecimal SHA-256 of all credentials and revocations in the member list. */
  digest: string;
  members: number;
  /** The highest revocation number, 0 when there is none. */
  revocation: number;
}

export interface NodeMembershipListChange {
  /** The newly added tokens, to forward to other peers. */
  tokens: string[];
  /** PeerIds whose admission may have changed. */
  peers: string[];
}

export type PeerMembershipCheckResult =
  { admitted: true; reason: string } | { admitted: false; reason: 'not a member' | 'revoked' | 'expired' | 'early' };

const MEMBERS_MAX = 10_000;
/** Maximum length of a credential or revocation. Longer tokens are rejected without parsing. */
const ITEM_CHARS_MAX = 4096;

type Item = { kind: 'member'; item: MemberNodeCredential } | { kind: 'revoked'; item: SignedNodeRevocation };

export class NodeMembershipList {
  private readonly members = new Map<string, MemberNodeCredential>();
  private readonly revocations = new Map<string, SignedNodeRevocation>();
  private readonly numbers = new Map<number, string>();
  /** The tokens of all current credentials and revocations. */
  private readonly known = new Set<string>();
  private readonly listeners = new Listeners<NodeMembershipListChange>();
  private readonly merging = new Semaphore(1);
  private versionNow: NodeMembershipListDigest | undefined;
  private heardAt = 0;
  private readonly max: number;

  constructor(
    private readonly deps: NodeMembershipListDeps,
    private readonly options: NodeMembershipListOptions,
  ) {
    this.max = options.membersMax ?? MEMBERS_MAX;
  }

  get network(): string {
    return this.options.network;
  }

  get coordinator(): string {
    return this.options.coordinator;
  }

  get size(): number {
    return this.members.size;
  }

  /** Loads the list and verifies every item again, since the disk is not trusted either. */
  async start(): Promise<void> {
    for await (const [key, value] of this.deps.store.iterate(this.options.namespace)) {
      try {
        const item = this.check(Buffer.from(value).toString('utf8'));
        this.put(item);
      } catch (error) {
        this.deps.log.warn({ item: key, err: error }, 'ignoring an invalid item in the stored member list');
      }
    }
    for (const peer of this.revocations.keys()) this.members.delete(peer);
    this.versionNow = undefined;
  }

  /** Records contact with the coordinator, which ends the grace period of credentials that have already expired. */
  coordinatorHeard(now: number): void {
    this.heardAt = Math.max(this.heardAt, now);
  }

  get(peer: string): MemberNodeCredential | undefined {
    return this.members.get(peer);
  }

  byNumber(nodeNumber: number): MemberCredential | undefined {
    const credential = this.get(this.numbers.get(nodeNumber) ?? '')?.credential;
    return credential?.nodeNumber === nodeNumber ? credential : undefined;
  }

  /** The name of a member's institution, also after the member was revoked. */
  institutionOf(peer: string): string | undefined {
    return this.get(peer)?.credential.name ?? this.revocationOf(peer)?.name;
  }

  revocationOf(peer: string): MemberRevocation | undefined {
    return this.revocations.get(peer)?.revocation;
  }

  /** Returns the peer's signed revocation, if there is one. */
  revocationTokenOf(peer: string): string | undefined {
    return this.revocations.get(peer)?.token;
  }

  /** Returns all credentials, including expired ones, ordered by node number. */
  list(): MemberCredential[] {
    return [...this.members.values()].map((member) => member.credential).sort((a, b) => a.nodeNumber - b.nodeNumber);
  }

  revoked(): MemberRevocation[] {
    return [...this.revocations.values()].map((item) => item.revocation).sort((a, b) => a.number - b.number);
  }

  admits(peer: string, now: number): boolean {
    return this.admission(peer, now).admitted;
  }

  admission(peer: string, now: number): PeerMembershipCheckResult {
    if (peer === this.options.coordinator) return { admitted: true, reason: 'the coordinator' };
    if (this.revocations.has(peer)) return { admitted: false, reason: 'revoked' };
    const member = this.members.get(peer);
    if (member === undefined) return { admitted: false, reason: 'not a member' };
    const standing = this.standing(member.credential, now);
    if (standing.honoured) return { admitted: true, reason: standing.reason };
    return { admitted: false, reason: standing.state === 'early' ? 'early' : 'expired' };
  }

  standing(credential: MemberCredential, now: number): MemberCredentialValidity {
    return getCredentialValidity(credential, now, this.heardAt);
  }

  version(): NodeMembershipListDigest {
    if (this.versionNow === undefined) {
      const digest = createHash('sha256');
      for (const token of this.tokens()) digest.update(token).update('\n');
      let revocation = 0;
      for (const item of this.revocations.values()) revocation = Math.max(revocation, item.revocation.number);
      this.versionNow = { digest: digest.digest('hex'), members: this.members.size, revocation };
    }
    return this.versionNow;
  }

  /** Returns all signed credentials and revocations, sorted. */
  tokens(): string[] {
    return [...this.members.values(), ...this.revocations.values()].map((item) => item.token).sort();
  }

  /** Returns a page of `tokens()` of at most `charsMax` characters. `next` is the cursor for the following page. */
  page(after: string | undefined, charsMax: number): { tokens: string[]; next: string | undefined } {
    const tokens: string[] = [];
    let chars = 0;
    for (const token of this.tokens()) {
      if (after !== undefined && token <= after) continue;
      if (tokens.length > 0 && chars + token.length > charsMax) return { tokens, next: tokens.at(-1) };
      tokens.push(token);
      chars += token.length;
    }
    return { tokens, next: undefined };
  }

  /**
   * Persists and applies the tokens that are new and valid; a rejected one does not affect the others. Idempotent and
   * serialised.
   */
  merge(tokens: readonly string[]): Promise<{ added: string[]; refused: DomainError[] }> {
    return this.merging.run(() => this.mergeNow(tokens));
  }

  onChange(listener: (change: NodeMembershipListChange) => void): () => void {
    return this.listeners.add(listener);
  }

  private async mergeNow(tokens: readonly string[]): Promise<{ added: string[]; refused: DomainError[] }> {
    const refused: DomainError[] = [];
    const accepted = new Map<string, Item>();
    for (const token of tokens) {
      if (this.isKnown(token)) continue;
      try {
        const item = this.check(token);
        const key = keyOf(item);
        const before = accepted.get(key) ?? this.current(item);
        if (before !== undefined && !supersedes(item, before)) continue;
        if (item.kind === 'member' && this.revocations.has(item.item.credential.peerId)) continue;
        if (before === undefined) this.assertCapacity(item.kind, accepted.size);
        accepted.set(key, item);
      } catch (error) {
        if (!isDomainError(error)) throw error;
        refused.push(error);
      }
    }
    for (const item of [...accepted.values()]) {
      if (item.kind === 'revoked') accepted.delete(getNodeCredentialDbKey(item.item.revocation.peerId));
    }
    if (refused.length > 0) {
      this.deps.log.warn({ refused: refused.length, first: refused[0]?.code }, 'rejected some member list items');
    }
    if (accepted.size === 0) return { added: [], refused };
    await this.deps.store.commit([...accepted.values()].flatMap((item) => this.opsFor(item)));
    for (const item of accepted.values()) this.put(item);
    this.versionNow = undefined;
    const change: NodeMembershipListChange = {
      tokens: [...accepted.values()].map((item) => item.item.token),
      peers: [...new Set([...accepted.values()].map(peerOf))],
    };
    this.listeners.tell(change);
    return { added: change.tokens, refused };
  }

  private check(token: string): Item {
    if (token.length > ITEM_CHARS_MAX) {
      throw trustErrors('malformed', { kind: 'member item', reason: `it has ${token.length} characters` });
    }
    try {
      return { kind: 'member', item: { credential: verifyMemberCredential(token, this.options), token } };
    } catch (error) {
      if (!isDomainError(error, 'trust/wrong-kind')) throw error;
      return { kind: 'revoked', item: { revocation: verifyMemberRevocation(token, this.options), token } };
    }
  }

  private isKnown(token: string): boolean {
    // Skip known tokens, because verifying signatures is the expensive part of a merge.
    return this.known.has(token);
  }

  private current(item: Item): Item | undefined {
    const peer = peerOf(item);
    if (item.kind === 'member') {
      const member = this.members.get(peer);
      return member && { kind: 'member', item: member };
    }
    const revoked = this.revocations.get(peer);
    return revoked && { kind: 'revoked', item: revoked };
  }

  private put(item: Item): void {
    for (const replaced of [this.current(item)?.item, this.members.get(peerOf(item))]) {
      if (replaced !== undefined) this.known.delete(replaced.token);
    }
    this.known.add(item.item.token);
    if (item.kind === 'member') {
      this.members.set(item.item.credential.peerId, item.item);
      this.numbers.set(item.item.credential.nodeNumber, item.item.credential.peerId);
    } else {
      this.revocations.set(item.item.revocation.peerId, item.item);
      this.members.delete(item.item.revocation.peerId);
    }
  }

  private opsFor(item: Item): KeyValueWriteOp[] {
    const ns = this.options.namespace;
    const ops: KeyValueWriteOp[] = [{ ns, key: keyOf(item), value: item.item.token }];
    if (item.kind === 'revoked')
      ops.push({ ns, key: getNodeCredentialDbKey(item.item.revocation.peerId), delete: true });
    return ops;
  }

  /** Enforces the size limit separately for each kind, so that a full member list still accepts revocations. */
  private assertCapacity(kind: Item['kind'], arriving: number): void {
    const count = (kind === 'member' ? this.members : this.revocations).size + arriving;
    if (count >= this.max) throw trustErrors('members-full', { count });
  }
}

export function getNodeCredentialDbKey(peer: string): string {
  return `member/${peer}`;
}

export function getNodeRevocationDbKey(peer: string): string {
  return `revoked/${peer}`;
}

function keyOf(item: Item): string {
  return item.kind === 'member'
    ? getNodeCredentialDbKey(item.item.credential.peerId)
    : getNodeRevocationDbKey(item.item.revocation.peerId);
}

function peerOf(item: Item): string {
  return item.kind === 'member' ? item.item.credential.peerId : item.item.revocation.peerId;
}

/** Whether `a` replaces `b`. The order is total, so all nodes converge regardless of arrival order. */
function supersedes(a: Item, b: Item): boolean {
  if (a.kind === 'member' && b.kind === 'member') {
    if (a.item.credential.issuedAt !== b.item.credential.issuedAt) {
      return a.item.credential.issuedAt > b.item.credential.issuedAt;
    }
  } else if (a.kind === 'revoked' && b.kind === 'revoked') {
    if (a.item.revocation.number !== b.item.revocation.number) {
      return a.item.revocation.number < b.item.revocation.number;
    }
  }
  return a.item.token > b.item.token;
}
