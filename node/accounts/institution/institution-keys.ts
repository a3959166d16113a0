/**
 * Encrypts secrets that only the nodes of this institution may read, although other members hold the logs.
 *
 * Each node encrypts with a key of its own, so that no two nodes have to agree on one. It stores every key that it
 * knows in the institution's log, encrypted for each of the institution's nodes. The log has no key until the first
 * secret is stored. See docs/design/decisions/113-own-file-sources.md.
 */
import { hash } from 'node:crypto';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import type { NodeKey } from '../../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../../protocol/trust/members.js';
import { SecretCipher } from '../auth/api-keys.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';
import { openAsPeer, sealForPeer } from './peer-seal.js';

export interface InstitutionKeysDeps {
  key: NodeKey;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'loaded' | 'append' | 'onChange'>;
  random: Random;
  clock: Clock;
  logger: Logger;
}

interface InstitutionMembers {
  institution: string;
  members: Pick<NodeMembershipList, 'list' | 'revoked' | 'onChange'>;
}

const getKeyId = (key: string) => hash('sha256', `institution key ${key}`).slice(0, 16);

export class InstitutionKeys {
  /** The keys that this node has decrypted, in hex, by id. */
  private readonly keys = new Map<string, string>();
  private network: InstitutionMembers | undefined;

  constructor(private readonly deps: InstitutionKeysDeps) {
    this.addOwnKey();
  }

  /**
   * Gives this node's current key to the institution's nodes, and encrypts with it.
   * @throws the errors of `InstitutionRoleGroupQuotaLogs.append`
   */
  async seal(text: string, context: string): Promise<string> {
    const id = this.addOwnKey();
    await this.share([id]);
    return `${id}:${this.cipherOf(id)?.seal(text, context)}`;
  }

  /** Whether each of the institution's keys that this node has was also given to one of these nodes. */
  areSharedWith(nodes: readonly string[]): boolean {
    const keys = [...(this.deps.institutions.loaded()?.list('institutionKey') ?? [])];
    return keys.every(({ id, copies }) => this.keyOf(id) === undefined || nodes.some((node) => copies[node]));
  }

  /** Returns undefined if this node has not been given the key, or the text or its context was changed. */
  open(sealed: string, context: string): string | undefined {
    const [id = '', body = ''] = sealed.split(':');
    return this.cipherOf(id)?.open(body, context);
  }

  /** Returns the service with which a member passes the keys on to nodes that join its institution. */
  createSharer(network: InstitutionMembers): LifecycleService {
    const { institutions, clock, logger } = this.deps;
    const background = new BackgroundTasks({ log: logger });
    const releases: (() => void)[] = [];
    let isSharing = false;
    const review = () => {
      if (isSharing || this.listMissing(institutions.loaded(), []).length === 0) return;
      isSharing = true;
      background.retry("share an institution's keys", {
        clock,
        attempt: () => this.share([]),
        onEnd: () => {
          isSharing = false;
          review();
        },
      });
    };
    return {
      start: async () => {
        this.network = network;
        releases.push(network.members.onChange(review), institutions.onChange(review));
        review();
      },
      stop: async () => {
        for (const release of releases.splice(0)) release();
        await background.stop();
      },
    };
  }

  /** Returns the id of this node's key. The key changes whenever one of the nodes that were given it is revoked. */
  private addOwnKey(): string {
    const revoked = this.network?.members.revoked().filter(({ name }) => name === this.network?.institution) ?? [];
    const purpose = ['institution secrets', ...revoked.map(({ peerId }) => peerId)].join(' ');
    const key = Buffer.from(new SecretCipher(this.deps.key.seed(), this.deps).keyFor(purpose)).toString('hex');
    this.keys.set(getKeyId(key), key);
    return getKeyId(key);
  }

  private async share(added: readonly string[]): Promise<void> {
    const { institutions } = this.deps;
    if (this.listMissing(institutions.loaded(), added).length === 0) return;
    await institutions.append((view): DraftLogEntry[] =>
      this.listMissing(view, added).map(({ id, key, node }) =>
        createDraftEntry('institution_key.sealed', { id, node, sealed: sealForPeer(this.deps, node, key) }),
      ),
    );
  }

  /** Lists the copies that the log lacks, of those keys that this node knows. */
  private listMissing(view: AccountView | undefined, added: readonly string[]) {
    const ids = new Set([...added, ...Array.from(view?.list('institutionKey') ?? [], ({ id }) => id)]);
    if (ids.size === 0) return [];
    const members = this.network?.members.list().filter(({ name }) => name === this.network?.institution) ?? [];
    const nodes = [...new Set([this.deps.key.peerId, ...members.map(({ peerId }) => peerId)])];
    return [...ids].flatMap((id) => {
      const key = this.keyOf(id);
      const copies = view?.get('institutionKey', id)?.copies ?? {};
      return key === undefined ? [] : nodes.filter((node) => !copies[node]).map((node) => ({ id, key, node }));
    });
  }

  private cipherOf(id: string): SecretCipher | undefined {
    const key = this.keyOf(id);
    return key === undefined ? undefined : new SecretCipher(Buffer.from(key, 'hex'), this.deps);
  }

  private keyOf(id: string): string | undefined {
    if (this.keys.has(id)) return this.keys.get(id);
    const copy = this.deps.institutions.loaded()?.get('institutionKey', id)?.copies[this.deps.key.peerId];
    const key = copy === undefined ? undefined : openAsPeer(this.deps, this.deps.key, copy);
    if (key !== undefined && getKeyId(key) === id) this.keys.set(id, key);
    return this.keys.get(id);
  }
}
