/**
 * The other members as this node knows them: names from signed credentials, state and addresses from the coordinator's
 * stream. While it is away, from what it said last, which is kept on disk, and what the members have said since.
 */

import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { z } from 'zod';
import { type PeerStatus, peerStatus } from '../../protocol/calls/register.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { writeDurably } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Random } from '../../protocol/runtime/random.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { REPOSITORY_DOMAIN } from '../../protocol/trust/credential.js';
import type { MemberList } from '../../protocol/trust/members.js';
import { PEERS_MAX } from '../../protocol/wire/limits.js';
import { allowsUpgrade, isUpgradedVersion } from '../../protocol/wire/versions.js';
import type { Holder, Holders } from '../network/replication/holders.js';
import { Contacts } from './contacts.js';
import type { Detection } from './detection.js';
import { Paced } from './paced.js';

/** A status is some 500 bytes. */
const FILE_BYTES_MAX = 16 * 2 ** 20;
const peerFile = z.object({ peers: z.array(peerStatus).max(PEERS_MAX) });

/** What the members say of each other, and whether it counts: the coordinator's word does while it is heard. */
export interface MembersWord {
  get: Detection['get'];
  /** Also when it begins to count, or ends. */
  onChange(listener: () => void): () => void;
  counts(): boolean;
}

export interface PeerBookDeps {
  host: ConstructorParameters<typeof Contacts>[0]['host'];
  members: MemberList;
  /** `peers.json` in the data folder: a hint for finding the others again, which an operator may read and delete. */
  file: string;
  clock: Clock;
  random: Random;
  log: Logger;
  /** Absent: what the coordinator said last is all there is. */
  word?: () => MembersWord;
}

export class PeerBook implements Holders, Part {
  readonly contacts: Contacts;
  private readonly known = new Map<string, PeerStatus>();
  private readonly listeners = new Listeners();
  private readonly releases: (() => void)[] = [];
  /** What the file says, without loads: those change each second, and are worth no write. */
  private saved = '';
  private isStale = false;
  /** The coordinator has said something since `saved` was compared. */
  private isUpdated = false;
  /** Cached, because finding it out takes a walk over all members. */
  private areAllUpgraded: boolean | undefined;
  private readonly review: Paced;
  /** The repository's free space is not told; it refuses when it is full. */
  private repository: string | undefined;

  constructor(private readonly deps: PeerBookDeps) {
    const { host, clock, random, log } = deps;
    this.contacts = new Contacts({
      ...{ host, clock, random, log },
      domain: () => this.domain,
      members: () => this.dialled(),
      onChange: () => this.review.request(),
    });
    this.review = new Paced({
      clock,
      members: () => deps.members.size,
      work: () => {
        this.save();
        this.contacts.choose();
        this.listeners.tell();
      },
    });
  }

  async start(): Promise<void> {
    this.repository = this.deps.members.coordinator;
    for (const status of this.readFile()) {
      if (status.peerId !== this.deps.host.peerId) this.known.set(status.peerId, status);
    }
    this.saved = this.worthSaving();
    const changed = () => this.review.request();
    this.areAllUpgraded = undefined;
    this.releases.push(
      this.deps.members.onChange(() => {
        this.areAllUpgraded = undefined;
        changed();
      }),
    );
    const word = this.deps.word?.();
    if (word !== undefined) this.releases.push(word.onChange(changed));
    await this.contacts.start();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.contacts.stop();
    this.review.stop();
    this.save();
    // The loads as of now; not a file that somebody has deleted meanwhile.
    if (this.isStale && existsSync(this.deps.file)) this.write();
  }

  /** What the coordinator says of others. */
  update(statuses: readonly PeerStatus[]): void {
    for (const status of statuses) {
      if (status.peerId === this.deps.host.peerId) continue;
      if (!this.known.has(status.peerId) && this.known.size >= PEERS_MAX) continue;
      if (allowsUpgrade(this.known.get(status.peerId)) !== allowsUpgrade(status)) this.areAllUpgraded = undefined;
      this.known.set(status.peerId, status);
      this.isUpdated = true;
    }
    if (this.isUpdated) this.review.request();
  }

  /**
   * Whether it is there: the coordinator's word while it is heard, else what the members say of each other. That it stops is
   * believed of the peer itself.
   */
  liveness(peer: string): Liveness | undefined {
    const known = this.known.get(peer);
    const word = this.deps.word?.();
    const heard = word?.get(peer);
    const isOfBefore = known?.boot !== undefined && (heard?.announcement?.boot ?? 0) < known.boot;
    if (heard !== undefined && (word?.counts() || (heard.liveness === 'left' && !isOfBefore))) return heard.liveness;
    if (known === undefined) return undefined;
    // It died before anybody who runs now had heard of it, so nobody accuses it, and the coordinator's last word is old.
    if (known.routable && word?.counts() && this.contacts.isOutOfReach(peer) && this.isInformed) return 'dead';
    if (known.routable) return 'alive';
    if (known.state === 'drained') return 'left';
    // It gets no users now, which passes: dead is whom the members do not reach either.
    return heard?.liveness === 'alive' || heard?.liveness === 'suspect' ? 'suspect' : 'dead';
  }

  /** Whether anybody's word is heard: who hears nobody knows nothing of others. */
  get isInformed(): boolean {
    const word = this.deps.word?.();
    return word === undefined || !word.counts() || this.contacts.hasConnection;
  }

  /** By the word that counts. `routable`: it answers. */
  status(peer: string): PeerStatus | undefined {
    const known = this.known.get(peer);
    const liveness = this.liveness(peer);
    const word = this.deps.word?.();
    if (!word?.counts()) return known && { ...known, routable: known.routable && liveness !== 'left' };
    const routable = liveness === 'alive' || liveness === 'suspect';
    const said = word.get(peer)?.announcement;
    if (said === undefined) return known && { ...known, routable };
    // Only the coordinator can declare a drain complete, and the node's last announcement may be older than that.
    const leaving = known?.state === 'drained' ? 'drained' : 'draining';
    const state = said.state === 'draining' || said.state === 'drained' ? leaving : said.state;
    const { boot, addresses, capacityBytes, freeBytes } = said;
    const kept = known ?? { peerId: peer, publicUrl: null, slots: 0, queued: 0, running: 0 };
    return { ...kept, state, routable, boot, addresses, capacityBytes, freeBytes };
  }

  /**
   * Whether all members and the coordinator run 0.3.0 or later. Before the first welcome, the saved versions of the members
   * stand for the coordinator's, since older coordinators send none.
   */
  isUpgraded(coordinatorVersion: string | undefined): boolean {
    const { members, host } = this.deps;
    this.areAllUpgraded ??= members
      .list()
      .every(({ peerId }) => peerId === host.peerId || allowsUpgrade(this.known.get(peerId)));
    if (!this.areAllUpgraded) return false;
    if (coordinatorVersion !== undefined) return isUpgradedVersion(coordinatorVersion);
    return [...this.known.values()].some(({ version }) => version !== undefined);
  }

  statuses(): PeerStatus[] {
    // Without the coordinator a member may be known by its own announcement alone.
    const peers = new Set([...this.known.keys(), ...this.deps.members.list().map(({ peerId }) => peerId)]);
    return [...peers].flatMap((peer) => this.status(peer) ?? []);
  }

  nameOf(peer: string): string {
    if (peer === this.repository) return REPOSITORY_DOMAIN;
    return this.deps.members.get(peer)?.credential.name ?? peer;
  }

  get domain(): string {
    return this.nameOf(this.deps.host.peerId);
  }

  list(): Holder[] {
    const peers = this.deps.members.list().map(({ peerId }) => peerId);
    if (this.repository !== undefined) peers.push(this.repository);
    return peers.flatMap((peer) => this.get(peer) ?? []);
  }

  get(peer: string): Holder | undefined {
    const { host, members, clock } = this.deps;
    if (peer === this.repository) {
      return {
        peer,
        domain: REPOSITORY_DOMAIN,
        kind: 'repository',
        capacityBytes: Number.MAX_SAFE_INTEGER,
        freeBytes: Number.MAX_SAFE_INTEGER,
        serving: true,
        connected: host.isConnected(peer),
      };
    }
    const member = members.get(peer);
    if (member === undefined || peer === host.peerId || !members.admits(peer, clock.now())) return undefined;
    const status = this.status(peer);
    return {
      peer,
      domain: member.credential.name,
      kind: 'node',
      capacityBytes: status?.capacityBytes ?? 0,
      freeBytes: status?.freeBytes ?? 0,
      serving: status?.state === 'serving',
      connected: host.isConnected(peer),
      reachable: this.contacts.canReach(peer),
    };
  }

  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  /** Without it nothing is lost: the coordinator tells it again, and others dial this node. */
  private readFile(): PeerStatus[] {
    const { file, log } = this.deps;
    try {
      if (statSync(file).size > FILE_BYTES_MAX) throw new Error('it is too large');
      return peerFile.parse(JSON.parse(readFileSync(file, 'utf8'))).peers;
    } catch (error) {
      const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
      if (!isMissing)
        log.warn({ file, reason: describeError(error) }, 'the list of peers cannot be read; starting without it');
      return [];
    }
  }

  private save(): void {
    if (!this.isUpdated) return;
    this.isUpdated = false;
    const now = this.worthSaving();
    this.isStale = now === this.saved;
    if (this.isStale) return;
    this.saved = now;
    this.write();
  }

  /** Whole and durably, and seldom: who is there, in what state and where. */
  private write(): void {
    const { file, log } = this.deps;
    try {
      writeDurably(dirname(file), basename(file), `${JSON.stringify({ peers: [...this.known.values()] }, null, 1)}\n`);
    } catch (error) {
      log.warn({ file, reason: describeError(error) }, 'the list of peers could not be saved');
    }
  }

  private worthSaving(): string {
    return JSON.stringify(
      [...this.known.values()].map(({ peerId, state, addresses, publicUrl, capacityBytes, readsGuests, version }) => [
        peerId,
        state,
        addresses,
        publicUrl,
        capacityBytes,
        readsGuests,
        version,
      ]),
    );
  }

  private dialled() {
    const wall = this.deps.clock.now();
    return this.statuses()
      .filter(({ peerId, state }) => state !== 'revoked' && this.deps.members.admits(peerId, wall))
      .map(({ peerId, state, routable, addresses }) => ({
        peer: peerId,
        domain: this.nameOf(peerId),
        // A coordinator that has just started routes to nobody, which is no reason to look for other contacts and partners.
        isWell: (routable || this.liveness(peerId) === 'suspect') && state !== 'drained' && addresses.length > 0,
        addresses,
      }));
  }
}
