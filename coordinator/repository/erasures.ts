/** Coordinates account erasure: countersigns orders, collects confirmations and decides when files may be deleted. */
import { z } from 'zod';
import {
  ACCOUNT_ERASURE_HOLDERS_PAGE_MAX,
  accountErasureErrors,
  type BackupsSurvivingErasure,
  backupsSurvivingErasureSchema,
  confirmedErasureStageSchema,
  type coordinatorAccountErasureCalls,
  type ErasureKeptFiles,
  type HolderAccountErasureStatus,
} from '../../protocol/calls/erasure.js';
import type { AccountErasureSyncDigest } from '../../protocol/calls/register.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../protocol/deletion/decision.js';
import type { ErasedAccountBlobList } from '../../protocol/erasure/erased-files.js';
import type { AccountErasureState, AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder, toSortableKey } from '../../protocol/log/namespaces.js';
import { accountLogSegmentRowSchema } from '../../protocol/log/rows.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { COORDINATOR_STORAGE_FAILURE_DOMAIN } from '../../protocol/trust/credential.js';
import {
  countersignErasure,
  signNextErasureRound,
  verifyAccountTombstone,
  verifySignedErasureOrder,
} from '../../protocol/trust/erasure.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { getNodeNumberFromId } from '../../protocol/wire/ids.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { getHolderErasureState, getInstitutionAllowedToErase } from './erasure-rules.js';
import type { LocalOnlyNeedSurvey } from './local-needs.js';
import { countLogEntriesAtCoordinator } from './log-gaps.js';
import type { NodeToCoordinatorLogWatermarks } from './reports.js';
import type { CoordinatorDataRepository } from './repository.js';

const confirmationRow = z.object({
  stage: confirmedErasureStageSchema,
  round: z.number(),
  /** The node's store id when it confirmed the erasure. A restored node has a new one and must confirm again. */
  nodeStore: z.string().optional(),
  repositoryStore: z.string(),
  untouched: backupsSurvivingErasureSchema,
});
type Confirmation = z.output<typeof confirmationRow>;

export interface CoordinatorAccountErasureDeps {
  store: KeyValueStore;
  tombstones: AccountTombstoneStore;
  files: ErasedAccountBlobList;
  directory: Pick<CoordinatorAccountDirectory, 'byId'>;
  members: Pick<NodeMembershipList, 'institutionOf'>;
  registry: Pick<MemberNodeRegistry, 'get' | 'list'>;
  repository: Pick<CoordinatorDataRepository, 'accounts' | 'blobs' | 'newestLease'>;
  reports: Pick<NodeToCoordinatorLogWatermarks, 'list'>;
  localNeeds: Pick<LocalOnlyNeedSurvey, 'of'>;
  signer: Signer;
  untouched: () => BackupsSurvivingErasure;
  onProgress: () => void;
  standby: () => { peerId: string; name: string } | undefined;
  /** Rejects if another coordinator may be active. */
  requireAuthority: () => Promise<void>;
  clock: Pick<Clock, 'now'>;
}

export class CoordinatorAccountErasureService {
  private progress = 0;

  constructor(private readonly deps: CoordinatorAccountErasureDeps) {}

  /** Returns the erasure summary that is sent to every node with each heartbeat. */
  news(): AccountErasureSyncDigest {
    return { digest: this.deps.tombstones.digest, progress: this.progress };
  }

  /**
   * Checks that the peer may erase the account, and counts its libraries and log entries.
   * @throws The errors of `authorize`.
   */
  async check(peer: string, account: string): Promise<{ libraries: number; entries: number }> {
    await this.authorize(peer, account);
    const view = await this.deps.repository.accounts.view(account, { inPassing: true, kinds: ['library'] });
    return {
      libraries: [...view.list('library')].length,
      entries: await countLogEntriesAtCoordinator(this.deps, account),
    };
  }

  /**
   * Countersigns an erasure order and returns the tombstone once it is on disk.
   * @throws The errors of `authorize` and `verifySignedErasureOrder`.
   */
  async countersign(peer: string, order: string): Promise<string> {
    const { tombstones, signer, clock } = this.deps;
    const account = verifySignedErasureOrder(order, peer);
    const known = tombstones.get(account)?.token;
    if (known !== undefined) return known;
    await this.authorize(peer, account);
    await this.deps.requireAuthority();
    const token = countersignErasure(signer, order, clock.now());
    await this.accept([token]);
    return token;
  }

  /**
   * Verifies and stores signed tombstones.
   * @throws The errors of `verifyAccountTombstone`.
   */
  async accept(tokens: readonly string[]): Promise<void> {
    await this.deps.tombstones.add(tokens.map((token) => verifyAccountTombstone(token, this.deps.signer.peerId)));
  }

  async addFiles(account: string, blobs: readonly string[]): Promise<void> {
    this.requireErasure(account);
    await this.deps.files.add(account, blobs);
  }

  async confirm(
    peer: string,
    { accounts, ...report }: z.output<typeof coordinatorAccountErasureCalls.confirm.request>,
  ): Promise<void> {
    const { store, registry, onProgress } = this.deps;
    const nodeStore = registry.get(peer)?.record.last?.storeId;
    const ops: KeyValueWriteOp[] = [];
    for (const { account, round, stage, hadFiles } of accounts) {
      this.requireErasure(account);
      const key = `${account}/${peer}`;
      const value = JSON.stringify({ stage, round, nodeStore, ...report } satisfies Confirmation);
      const before = parseStoredJson<Confirmation>(await store.get(COORDINATOR_STORE_NAMESPACES.erasures, key));
      const isRepeated = before?.stage === stage && before.nodeStore === nodeStore;
      if (hadFiles && !isRepeated) await this.reopenIfSwept(account);
      if (JSON.stringify(before) !== value) ops.push({ ns: COORDINATOR_STORE_NAMESPACES.erasures, key, value });
    }
    if (ops.length === 0) return;
    await store.commit(ops);
    this.progress += 1;
    onProgress();
  }

  /**
   * Lists the erased account's files that no other account uses. Returns null while a member may have another user's
   * copy that the repository does not know of. A member that has confirmed the erasure can create no more copies; for
   * the others, the regular replication report is used.
   */
  async unsharedFiles(account: string, after: string | undefined): Promise<string[] | null> {
    const { stage, orderedAt } = this.requireErasure(account);
    if (stage === 'ordered') return null;
    const confirmations = await this.confirmations(account);
    const reports = this.deps.reports.list((peer) => {
      const storeId = confirmations.get(peer)?.repositoryStore;
      return storeId === undefined ? undefined : { storeId, until: Number.MAX_SAFE_INTEGER };
    });
    const isReported = reports.every(({ until = 0 }) => until > orderedAt + DATASET_COPY_AFTER_PURGE_MS_MAX);
    if (!isReported) return null;
    // An empty page ends the list, so skip the pages of which local-only accounts await every file.
    for (let cursor = after; ;) {
      const page = await this.deps.files.unshared(account, cursor);
      const needs = await this.deps.localNeeds.of(page);
      if (needs.silent.length > 0) return null;
      const free = page.filter((blob) => !needs.awaited.has(blob));
      if (free.length > 0 || page.length === 0) return free;
      cursor = page.at(-1);
    }
  }

  /** Counts the files that the erasure keeps, or has kept, for imports of local-only accounts. */
  async countKeptFiles(account: string, signal: AbortSignal): Promise<ErasureKeptFiles> {
    const { files, localNeeds, repository } = this.deps;
    const isSwept = this.requireErasure(account).stage === 'erased';
    const kept: ErasureKeptFiles = { awaited: 0, unchecked: 0, silent: [], leftOver: 0 };
    let silent: string[] = [];
    for (let page = await files.unshared(account); page.length > 0; page = await files.unshared(account, page.at(-1))) {
      signal.throwIfAborted();
      // Each further survey would wait for the silent node again.
      const needs = silent.length > 0 ? undefined : await localNeeds.of(page);
      silent = needs?.silent ?? silent;
      for (const blob of page) {
        if (needs?.awaited.has(blob)) kept.awaited += 1;
        else if (isSwept && !repository.blobs.has(blob)) continue;
        else if (silent.length > 0) kept.unchecked += 1;
        else if (isSwept) kept.leftOver += 1;
      }
    }
    return kept.unchecked > 0 ? { ...kept, silent: silent.slice(0, ACCOUNT_ERASURE_HOLDERS_PAGE_MAX) } : kept;
  }

  /** Returns the erasure status of every member, since any of them may have fetched the log or a file. */
  async holders(account: string): Promise<HolderAccountErasureStatus[]> {
    const { registry, signer, untouched } = this.deps;
    const { stage, round } = this.requireErasure(account);
    const confirmations = await this.confirmations(account);
    const nodes = registry.list().map(({ record, presence }): HolderAccountErasureStatus => {
      const { peerId, name, last } = record;
      const confirmed = confirmations.get(peerId);
      const current = confirmed?.round === round && confirmed.nodeStore === last?.storeId ? confirmed.stage : undefined;
      const state = getHolderErasureState(record, current, presence === 'alive');
      return { peerId, name, state, untouched: confirmed?.untouched ?? null };
    });
    const standby = this.deps.standby();
    if (standby !== undefined) {
      const confirmed = confirmations.get(standby.peerId);
      nodes.unshift({
        ...standby,
        state: confirmed?.round === round ? confirmed.stage : 'pending',
        untouched: confirmed?.untouched ?? null,
      });
    }
    const state = stage === 'ordered' ? 'pending' : stage;
    return [
      { peerId: signer.peerId, name: COORDINATOR_STORAGE_FAILURE_DOMAIN, state, untouched: untouched() },
      ...nodes,
    ];
  }

  /**
   * Starts another erasure round if any holder has finished, because a restored or upgraded node may have sent it the
   * files again.
   */
  private async reopenIfSwept(account: string): Promise<void> {
    const erasure = this.requireErasure(account);
    const isSwept = [erasure, ...(await this.confirmations(account)).values()].some(({ stage }) => stage === 'erased');
    if (isSwept && erasure.token !== undefined)
      await this.accept([signNextErasureRound(this.deps.signer, erasure.token)]);
  }

  /**
   * Checks that the peer may order the account's erasure.
   * @throws `erasure/unknown-account`, `erasure/other-institution`
   */
  private async authorize(peer: string, account: string): Promise<void> {
    const { directory, registry, members } = this.deps;
    const own = await this.ownInstitution(account);
    if (own === undefined) throw accountErasureErrors('unknown-account', { account });
    const entry = await directory.byId(account);
    const home = entry && registry.get(entry.home)?.record;
    const records = registry.list().map(({ record }) => record);
    const institution = getInstitutionAllowedToErase(own, home?.name, records);
    if (members.institutionOf(peer) !== institution) throw accountErasureErrors('other-institution', { institution });
  }

  private async ownInstitution(account: string): Promise<string | undefined> {
    const { store, directory, repository, registry, members } = this.deps;
    const known = (await directory.byId(account)) ?? (await repository.newestLease(account));
    if (known?.origin !== undefined) return members.institutionOf(known.origin);
    const creator = registry.list().find(({ record }) => record.nodeNumber === getNodeNumberFromId(account));
    if (creator !== undefined) return known && creator.record.name;
    // The account was created before its node joined, and only that node has written under epoch 0.
    const writers = new Set<string | undefined>();
    for await (const [, bytes] of store.iterate(
      ACCOUNT_LOG_DB_NAMESPACES.segment,
      keyRangeUnder(`${account}/${toSortableKey(0)}`),
    )) {
      writers.add(members.institutionOf(accountLogSegmentRowSchema.parse(parseStoredJson(bytes)).node));
    }
    return writers.size === 1 ? [...writers][0] : undefined;
  }

  private async confirmations(account: string): Promise<Map<string, Confirmation>> {
    const found = new Map<string, Confirmation>();
    for await (const [key, bytes] of this.deps.store.iterate(
      COORDINATOR_STORE_NAMESPACES.erasures,
      keyRangeUnder(account),
    )) {
      found.set(key.slice(account.length + 1), confirmationRow.parse(parseStoredJson(bytes)));
    }
    return found;
  }

  private requireErasure(account: string): AccountErasureState {
    const erasure = this.deps.tombstones.get(account);
    if (erasure === undefined) throw accountErasureErrors('unknown-account', { account });
    return erasure;
  }
}
