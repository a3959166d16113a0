/**
 * Finds the unfinished work that could not continue elsewhere. Only accounts whose home is this node are searched,
 * because this node does not learn how the work of other accounts ends.
 */
import { fingerprintToolOrReference, type ToolOrReferenceFingerprint } from '../../../../protocol/account/catalog.js';
import {
  describeToolOrDataRequirement,
  getInvocationRequirements,
  getJobRunRequirements,
  type ToolOrDataRequirement,
} from '../../../../protocol/account/needs.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { TOOLS_AND_REFERENCES_PER_RPC_MAX } from '../../../../protocol/calls/catalog.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { isInstitutionUri } from '../../../data/file-sources/file-sources.js';
import { describeAccountOwner, type LeftoverAccountSource, listLeftoverViews } from './account-scan.js';
import type { DrainLeftoverItem, DrainLeftoverSearch } from './leftovers.js';

export interface UnfinishedWorkDeps {
  log: LeftoverAccountSource;
  /** Whether this node is the home of the account, and the drain will move it. */
  willMove(account: string): boolean;
}

/** Yields the unfinished exports to file sources that only this institution can use. */
export async function* findInstitutionExports(
  { log, willMove }: UnfinishedWorkDeps,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  const has = ({ openExports = 0, openJobs }: { openExports?: number | undefined; openJobs: number }) =>
    openExports + openJobs > 0;
  for await (const view of listLeftoverViews(log, { includes: willMove, has, signal })) {
    const archives = [...view.list('export')].filter(({ outcome }) => outcome === undefined);
    const jobs = [...view.openJobs()].filter(({ tool, cancelled }) => tool === 'export_remote' && !cancelled);
    for (const uri of [...archives.map((one) => one.uri), ...jobs.map(({ params }) => String(params.d_uri ?? ''))]) {
      if (isBoundToInstitution(view, uri)) yield { key: view.account, text: `${describeAccountOwner(view)}: ${uri}` };
    }
  }
}

/** Whether a URI names an administrator's file source, or a user's own one that does not follow the account. */
export function isBoundToInstitution(view: AccountView, uri: string): boolean {
  if (isInstitutionUri(uri)) return true;
  const [, uuid] = /^gxuserfiles:\/\/([^/]+)/i.exec(uri) ?? [];
  return [...view.list('fileSource')].some((one) => one.uuid === uuid && !one.purged && one.carried === null);
}

export interface NeededToolDeps extends UnfinishedWorkDeps {
  log: LeftoverAccountSource & Pick<AccountLog, 'ownerOf'>;
  /** Lists the jobs that run on this node. The drain lets them finish, unless they are overdue. */
  listRunning(): readonly string[];
  /** Whether this node has a tool or reference data. Work that cannot run here either loses nothing. */
  isInstalled(need: ToolOrDataRequirement): boolean;
  /** Returns those of the needs that no other serving node meets. */
  findUnique(needs: ToolOrReferenceFingerprint[]): Promise<readonly ToolOrReferenceFingerprint[]>;
}

/** Yields one item for each user and each tool or reference data that only this node has for the user's work. */
export async function* findNeededTools(
  deps: NeededToolDeps,
  search: DrainLeftoverSearch,
): AsyncIterable<DrainLeftoverItem> {
  const byNeed = new Map<ToolOrReferenceFingerprint, Map<string, string>>();
  for await (const { view, needs } of listOpenNeeds(deps, search)) {
    for (const exact of needs) {
      // Large reference data is hashed at its first use, so another node may have it without advertising its digest.
      const need = exact.kind === 'reference' ? { ...exact, digest: undefined } : exact;
      const fingerprint = fingerprintToolOrReference(need);
      if (byNeed.get(fingerprint)?.has(view.account) || !deps.isInstalled(need)) continue;
      const text = `${describeAccountOwner(view)} needs ${describeToolOrDataRequirement(need)}`;
      byNeed.set(fingerprint, (byNeed.get(fingerprint) ?? new Map()).set(view.account, text));
    }
  }
  for (const left = [...byNeed.keys()]; left.length > 0;) {
    for (const need of await deps.findUnique(left.splice(0, TOOLS_AND_REFERENCES_PER_RPC_MAX))) {
      for (const [account, text] of byNeed.get(need) ?? []) yield { key: `${account} ${need}`, text };
    }
  }
}

async function* listOpenNeeds(
  { log, willMove, listRunning }: NeededToolDeps,
  { overdueJobs, signal }: DrainLeftoverSearch,
): AsyncIterable<{ view: AccountView; needs: ToolOrDataRequirement[] }> {
  const running = new Set(listRunning());
  const has = ({ openJobs, openInvocations }: { openJobs: number; openInvocations: number }) =>
    openJobs + openInvocations > 0;
  for await (const view of listLeftoverViews(log, { includes: willMove, has, signal })) {
    for (const job of view.openJobs()) {
      if (!job.cancelled && !running.has(job.id)) yield { view, needs: getJobRunRequirements(job) };
    }
    for (const invocation of view.list('invocation')) {
      if (invocation.ended === undefined) yield { view, needs: getInvocationRequirements(invocation) };
    }
  }
  for (const id of overdueJobs) {
    const account = running.has(id) ? await log.ownerOf(id) : undefined;
    const view = account === undefined ? undefined : await log.view(account, { inPassing: true });
    const job = view?.get('job', id);
    if (view && job) yield { view, needs: getJobRunRequirements(job) };
  }
}
