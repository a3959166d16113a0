/**
 * Erases a local-only account's data on a holder outside its institution. The holder acts only on that institution's
 * request, because its copy may be the last one until the institution has fetched it.
 */
import { z } from 'zod';
import type { BlobStore } from '../blobs/blob.js';
import { dataPlacementCalls, dataPlacementErrors } from '../calls/placement.js';
import { deleteAccountLog, listBlobIdsInAccountLog } from '../erasure/log-rows.js';
import type { AccountLog } from '../log/account-log.js';
import { USAGE_CHECKPOINT_NAMESPACE } from '../ops/usage/checkpoints.js';
import { deleteRows, keyRangeForId } from '../runtime/store/delete-rows.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import { KeyedMutex } from '../runtime/waiting/keyed-mutex.js';
import { defineRpcHandler } from '../wire/rpc.js';
import type { BlobPlacementRules } from './blob-rules.js';
import type { DataPlacementPolicy } from './policy.js';

export const EVICTED_ACCOUNT_LOGS_NAMESPACE = 'placement.evicted';

/**
 * Records that an account's log was erased from this holder. `serial` identifies the placement rule that required it,
 * and `times` counts the erasures.
 */
const mark = z.object({ serial: z.number(), isFinished: z.boolean(), times: z.number() });
type Mark = z.output<typeof mark>;

/** The accounts whose log this holder has erased. The log treats them as absent while they stay local-only. */
export class EvictedLocalOnlyAccountLogs {
  readonly marks = new Map<string, Mark>();

  private constructor(
    private readonly store: KeyValueStore,
    private readonly policy: Pick<DataPlacementPolicy, 'ruleOf'>,
  ) {}

  static async open(
    store: KeyValueStore,
    policy: Pick<DataPlacementPolicy, 'ruleOf'>,
  ): Promise<EvictedLocalOnlyAccountLogs> {
    const evicted = new EvictedLocalOnlyAccountLogs(store, policy);
    for await (const [account, bytes] of store.iterate(EVICTED_ACCOUNT_LOGS_NAMESPACE))
      evicted.marks.set(account, mark.parse(parseStoredJson(bytes)));
    return evicted;
  }

  has(account: string): boolean {
    const found = this.marks.get(account);
    return found !== undefined && (!found.isFinished || found.serial === this.policy.ruleOf(account)?.serial);
  }

  /** Total number of log erasures. The usage tables are rebuilt when it changes. */
  get count(): number {
    return [...this.marks.values()].reduce((sum, { times }) => sum + times, 0);
  }

  async set(account: string, next: Mark): Promise<void> {
    await this.store.commit([{ ns: EVICTED_ACCOUNT_LOGS_NAMESPACE, key: account, value: JSON.stringify(next) }]);
    this.marks.set(account, next);
  }
}

export interface LocalOnlyDataEvictorDeps {
  blobRules: BlobPlacementRules;
  evicted: EvictedLocalOnlyAccountLogs;
  store: KeyValueStore;
  log: () => Pick<AccountLog, 'vector' | 'unload'>;
  blobs: () => Pick<BlobStore, 'has' | 'remove' | 'removeRemnants' | 'checkFiles'>;
  usage: { refresh(): Promise<unknown> };
  /** Whether the coordinator's standby has erased its copy too. The call may wait briefly for the standby. */
  isErasedAtStandby: (() => Promise<boolean>) | undefined;
  /** Hooks that only a node supplies; undefined on the coordinator. */
  node:
    | {
        whyBusy(account: string): string | undefined;
        isNeeded(blob: string): Promise<boolean>;
        release(blobs: readonly string[]): Promise<void>;
        /** Checks the copies of files that other holders may have erased before they knew of this node's imports. */
        recheck?(blobs: readonly string[]): void;
        forget(account: string): Promise<void>;
      }
    | undefined;
}

export class LocalOnlyDataEvictor {
  private readonly locks = new KeyedMutex();
  /** Whether the store must be compacted, because it still contains the content of erased small files. */
  private needsCompaction = false;

  constructor(private readonly deps: LocalOnlyDataEvictorDeps) {}

  /** Finishes any erasure that a crash interrupted. */
  async start(): Promise<void> {
    for (const [account, found] of this.deps.evicted.marks) if (!found.isFinished) await this.finish(account, found);
  }

  answers() {
    return [
      defineRpcHandler(dataPlacementCalls.evictFiles, ({ account, blobs }, { peer }) =>
        this.ifAllowed(account, peer, async () => {
          await this.deps.blobs().checkFiles?.(blobs);
          return { shared: await this.evictFiles(account, blobs) };
        }),
      ),
      defineRpcHandler(dataPlacementCalls.evictLog, async ({ account, vector }, { peer }) => {
        await this.ifAllowed(account, peer, (serial) => this.evictLog(account, vector, serial));
        if ((await this.deps.isErasedAtStandby?.()) === false) {
          throw dataPlacementErrors('not-yet', { reason: "the coordinator's standby has not erased its copy" });
        }
        return {};
      }),
    ];
  }

  /**
   * Erases a standby's copy after the repository has erased its own.
   * @throws `placement/not-yet`
   */
  async follow(account: string): Promise<void> {
    const { blobRules, store, log } = this.deps;
    const rule = blobRules.policy.ruleOf(account);
    if (!rule?.isLocalOnly)
      throw dataPlacementErrors('not-yet', { reason: 'the local-only rule has not been received yet' });
    for await (const blob of listBlobIdsInAccountLog(store, account)) await this.evictFiles(account, [blob]);
    const vector = Object.entries(await log().vector(account)).map(([name, { seq }]) => [name, seq] as const);
    await this.evictLog(account, Object.fromEntries(vector), rule.serial);
  }

  private ifAllowed<T>(account: string, peer: string, work: (serial: number) => Promise<T>): Promise<T> {
    const { policy } = this.deps.blobRules;
    return this.locks.take(account, async () => {
      await policy.require(account, peer);
      const rule = policy.ruleOf(account);
      if (!rule?.isLocalOnly || policy.mayPlace(account, policy.self)) {
        throw dataPlacementErrors('forbidden', {
          reason: 'this holder is allowed to store the account, so its copy is not erased',
        });
      }
      const reason = this.deps.node?.whyBusy(account);
      if (reason !== undefined) throw dataPlacementErrors('not-yet', { reason });
      return work(rule.serial);
    });
  }

  private async evictFiles(account: string, ids: string[]): Promise<number> {
    const { blobRules, node } = this.deps;
    const blobs = this.deps.blobs();
    const isOther = (owner: { account: string }) => owner.account !== account;
    const owners = await blobRules.allOwners(ids);
    const unshared = ids.filter((_, index) => !owners[index]?.some(isOther));
    node?.recheck?.(ids.filter((_, index) => owners[index]?.some(isOther)));
    await node?.release(unshared);
    for (const blob of unshared) {
      const mayDelete = async () => !(await blobRules.localOwners(blob)).some(isOther) && !(await node?.isNeeded(blob));
      if (!(await mayDelete())) continue;
      this.needsCompaction ||= blobs.has(blob);
      const isGone =
        (!blobs.has(blob) || (await blobs.remove(blob, mayDelete))) && ((await blobs.removeRemnants?.(blob)) ?? true);
      if (!isGone) throw dataPlacementErrors('not-yet', { reason: 'a file is in use' });
    }
    return ids.filter((blob) => blobs.has(blob)).length;
  }

  private async evictLog(account: string, theirs: Record<string, number>, serial: number): Promise<void> {
    const { evicted, log } = this.deps;
    const segments = Object.entries(await log().vector(account));
    if (segments.some(([name, { seq }]) => (theirs[name] ?? 0) < seq)) {
      throw dataPlacementErrors('not-yet', { reason: 'this holder has entries that the institution lacks' });
    }
    const { times = 0, isFinished = true } = evicted.marks.get(account) ?? {};
    const hasLog = segments.length > 0;
    const next = { serial, times: times + Number(hasLog), isFinished: isFinished && !hasLog && !this.needsCompaction };
    await evicted.set(account, next);
    if (!next.isFinished) await this.finish(account, next);
  }

  private async finish(account: string, begun: Mark): Promise<void> {
    const { store, log, usage, node, evicted } = this.deps;
    await log().unload?.(account);
    await node?.forget(account);
    await deleteAccountLog(store, account);
    await usage.refresh();
    await deleteRows(store, USAGE_CHECKPOINT_NAMESPACE, keyRangeForId(account));
    this.needsCompaction = false;
    await store.compact?.([]);
    await evicted.set(account, { ...begun, isFinished: true });
  }
}
