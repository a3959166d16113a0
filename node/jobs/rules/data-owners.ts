/**
 * Finds whose data a job reads: the owners of its inputs' originals, and of every dataset from which an input was
 * computed, also in other accounts. Data that was downloaded and uploaded again has no such trail.
 */
import { deriveLibraryPartMarkerId } from '../../../protocol/account/kinds/library-parts.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { getCandidateLibraryIdsForItem } from '../../data/libraries/library-finder.js';
import { findContentSources } from '../../data/sharing/content-sources.js';
import { getCopyControl } from '../../data/sharing/copy-control.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX, getRequiredRoles } from '../../data/sharing/restrictions.js';
import { listJobInputDatasets } from './job-inputs.js';

export interface JobDataOwnerFinderDeps {
  /** Returns a current view of the account that has a dataset, or undefined if that cannot be had. */
  viewWith(dataset: string): Promise<AccountView | undefined>;
}

interface OwnedDataset {
  view: AccountView;
  record: DatasetRecord;
}

/** Maximum number of jobs in a row that are followed back. It also ends a cycle in forged records. */
const DEPTH_MAX = 500;
const CACHED_JOBS_MAX = 20_000;

export class JobDataOwnerFinder {
  /** The owners behind each finished job, which never change. The jobs of a workflow share most of their ancestors. */
  private readonly finished = new LruCache<string, ReadonlySet<string>>(CACHED_JOBS_MAX);
  private readonly yielder = new EventLoopYielder("finding the owners of a job's inputs");

  constructor(private readonly deps: JobDataOwnerFinderDeps) {}

  /**
   * Returns the accounts, with the job's own first. `restricted` means that an input or one of its originals has access
   * roles, and `unknown` that the trail of an input cannot be followed to its end.
   */
  async find(view: AccountView, job: JobRecord): Promise<ReadonlySet<string> | 'restricted' | 'unknown'> {
    const owners = new Set([view.account]);
    for (const record of listReadDatasets(view, job)) {
      const chain = record && (await this.listOriginals({ view, record }));
      if (chain === undefined) return 'unknown';
      if (
        chain.some((one) => getRequiredRoles(one.view, one.record).length > 0 || getCopyControl(one.view, one.record))
      )
        return 'restricted';
      if (!(await this.addOwners(owners, chain, 0))) return 'unknown';
    }
    return owners;
  }

  /** Returns a dataset followed by those of which it is a copy, download or conversion. Undefined if one is missing. */
  private async listOriginals(dataset: OwnedDataset): Promise<OwnedDataset[] | undefined> {
    const chain = [dataset];
    for (const { view, record } of chain) {
      if (this.yielder.isDue()) await this.yielder.pause();
      for (const id of record.copiedFrom === undefined ? findContentSources(view, record) : [record.copiedFrom]) {
        const holder =
          view.get('dataset', id) && !isRoleGroupQuotaLogId(view.account) ? view : await this.deps.viewWith(id);
        const original = holder?.get('dataset', id);
        if (holder === undefined || original === undefined) return undefined;
        if (chain.push({ view: holder, record: original }) > COPIED_FROM_CHAIN_LENGTH_MAX) return undefined;
      }
    }
    return chain;
  }

  /** Adds the owners of the datasets and of their ancestors. Returns whether all of them are known. */
  private async addOwners(owners: Set<string>, chain: readonly OwnedDataset[], depth: number): Promise<boolean> {
    for (const { view, record } of chain) {
      for (const owner of [view.account, ...listLibraryOwners(view, record.id)]) owners.add(owner);
      // A copy's job is a redacted copy too, or a collection operation that read unrelated datasets.
      if (record.job === undefined || record.copiedFrom !== undefined) continue;
      const ancestors = await this.findOwnersBehind(view, record.job, depth + 1);
      if (ancestors === undefined) return false;
      for (const owner of ancestors) owners.add(owner);
    }
    return true;
  }

  private async findOwnersBehind(
    view: AccountView,
    id: string,
    depth: number,
  ): Promise<ReadonlySet<string> | undefined> {
    const key = `${view.account}/${id}`;
    const known = this.finished.get(key);
    if (known !== undefined) return known;
    const job = view.get('job', id);
    if (job === undefined || depth > DEPTH_MAX) return undefined;
    const owners = new Set(job.library ? [job.library.uploader] : []);
    // A job from an archive may name inputs that the archive lacked. Like an upload, it starts a new trail.
    for (const record of listReadDatasets(view, job).filter((one) => one !== undefined)) {
      const chain = await this.listOriginals({ view, record });
      if (chain === undefined || !(await this.addOwners(owners, chain, depth))) return undefined;
    }
    if (job.outcome?.state === 'ok') this.finished.set(key, owners);
    return owners;
  }
}

/**
 * Returns the user whose log has the dataset that an institution's log mirrors, if this node has that log. The mirror
 * does not say who added the dataset.
 */
export async function findLibraryContributor(
  log: Pick<AccountLog, 'view' | 'listedFor'>,
  institution: string,
  dataset: string,
): Promise<string | undefined> {
  const mirror = await log.view(institution);
  const accounts = listLibraryOwners(mirror, dataset);
  for (const library of getCandidateLibraryIdsForItem(mirror, dataset)) {
    for await (const { account } of log.listedFor(library, 'libraryLink')) accounts.push(account);
  }
  for (const account of accounts.filter((one) => !isRoleGroupQuotaLogId(one))) {
    if ((await log.view(account, { inPassing: true })).get('dataset', dataset)) return account;
  }
  return undefined;
}

/** Returns the owners of other accounts' libraries that may contain a dataset. */
function listLibraryOwners(view: AccountView, dataset: string): string[] {
  return getCandidateLibraryIdsForItem(view, dataset).flatMap(
    (library) => view.get('libraryLink', deriveLibraryPartMarkerId(library, view.account))?.curator ?? [],
  );
}

function listReadDatasets(view: AccountView, job: JobRecord): (DatasetRecord | undefined)[] {
  const valueSources = (job.valuesFrom ?? []).map((id) => view.get('dataset', id));
  return [...listJobInputDatasets(view, job).map(({ dataset }) => dataset), ...valueSources];
}
