/** The logic of `galaxy-node copy`: lists the copies of restricted data, and releases a controlled copy at its home. */

import { z } from 'zod';
import type { CopyControl } from '../../protocol/account/copy-control.js';
import { entityId } from '../../protocol/account/kind.js';
import { getLibraryAccountNames } from '../../protocol/account/kinds/imported.js';
import { type AccountView, type DatasetRecord, isAccountPurged } from '../../protocol/account/records.js';
import { homeNodeAccountCalls } from '../../protocol/calls/account.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { Accounts } from '../accounts/accounts.js';
import type { AuditLog } from '../accounts/audit-log.js';
import type { HomeCalls } from '../accounts/home-calls.js';
import type { InstitutionRoleGroupQuotaLogs } from '../accounts/institution/institutions.js';
import {
  buildCopyReleaseDrafts,
  getCopyControl,
  isRestrictive,
  readOriginalControl,
  refreshCopyControls,
} from '../data/sharing/copy-control.js';
import { getControlInstitution, isFollowedOriginal } from '../data/sharing/copy-guard.js';
import { controlledCopyErrors } from '../data/sharing/errors.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX, getRequiredRoles } from '../data/sharing/restrictions.js';
import { parseControlCommandArguments } from './users.js';

export interface CopyCommandDeps {
  log: Pick<AccountLog, 'accounts' | 'append' | 'view'>;
  accounts: Pick<Accounts, 'isHome' | 'people' | 'remote' | 'rights'>;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'idOf' | 'idOfNode' | 'refresh' | 'fetcher'>;
  homeCalls: Pick<HomeCalls, 'serve'>;
  audit: Pick<AuditLog, 'record'>;
  /** Returns a current view of the account or library that has a dataset. */
  viewWith(dataset: string): Promise<AccountView | undefined>;
}

export interface ListedCopy {
  id: string;
  /** The holder's e-mail address. */
  holder: string;
  name: string;
  original: string;
  /** A controlled copy is `managed` or `orphaned`. An older one is `restricted` if it still has access roles. */
  state: 'managed' | 'orphaned' | 'restricted' | 'unrestricted';
}

export interface CopyList {
  copies: ListedCopy[];
  total: number;
  /** False if some accounts or originals could not be fetched. */
  isComplete: boolean;
}

const LISTED_MAX = 20_000;
const CACHED_ORIGINALS_MAX = 1000;

export function createCopyCommands(deps: CopyCommandDeps): Record<'copy-list' | 'copy-release', ControlCommandHandler> {
  const { log, institutions } = deps;
  const releaseAtHome = deps.homeCalls.serve(homeNodeAccountCalls.releaseCopy, async ({ account, dataset }, remote) => {
    const control = requireControl(await log.view(account), dataset);
    const { owner } = control;
    await Promise.all([owner, account].map((one) => institutions.refresh(one)));
    const caller = remote ? institutions.idOfNode(remote.peer) : institutions.id;
    const original = getControlInstitution(institutions, control);
    const hasNode = original && (original === institutions.id || institutions.fetcher?.isWrittenElsewhere?.(original));
    if (caller === undefined || caller !== (hasNode ? original : institutions.idOf(account)))
      throw controlledCopyErrors('other-institution', { id: dataset });
    let released = 0;
    await log.append(account, (now) => {
      const all = [...(now.controlledCopies?.().get(owner) ?? [])].flatMap((id) => now.get('dataset', id) ?? []);
      // Conversions are hidden, and a released copy cannot be used without them.
      const records = all.filter(({ id, derivedFrom = '' }) =>
        [id, derivedFrom, now.get('dataset', derivedFrom)?.derivedFrom].includes(dataset),
      );
      released = records.length;
      return records.flatMap(buildCopyReleaseDrafts);
    });
    return { released };
  });

  return {
    'copy-list': (args, _progress, signal) =>
      new CopySurvey(deps).list(
        parseControlCommandArguments(
          z.object({ older: z.boolean().default(false), user: z.string().max(255).optional() }),
          args,
        ),
        signal,
      ),
    async 'copy-release'(args) {
      const { id, force } = parseControlCommandArguments(
        z.object({ id: entityId, force: z.boolean().optional() }),
        args,
      );
      const view = await deps.viewWith(id);
      if (view === undefined) throw controlledCopyErrors('not-controlled', { id });
      await refreshCopyControls(view);
      const control = requireControl(view, id);
      if (!force && (await new CopySurvey(deps).hasManager(control)))
        throw controlledCopyErrors('has-managers', { id });
      const result = await releaseAtHome({ account: view.account, dataset: id });
      await deps.audit.record({ type: 'permission', action: 'copy-release', owner: view.account, kind: 'dataset', id });
      return result;
    },
  };
}

function requireControl(view: AccountView, id: string): CopyControl {
  const record = view.get('dataset', id);
  if (!record?.control || record.purged) throw controlledCopyErrors('not-controlled', { id });
  return record.control;
}

/** Looks up originals and their managers for one command, and remembers them. */
class CopySurvey {
  private readonly originals = new LruCache<string, Promise<AccountView | 'unknown' | undefined>>(CACHED_ORIGINALS_MAX);
  private readonly activeUsers = new Map<string, boolean>();
  private isComplete = true;

  constructor(private readonly deps: CopyCommandDeps) {}

  /** Lists the copies of the institution's users, and those of its data that other users have in logs at this node. */
  async list({ older, user }: { older: boolean; user?: string | undefined }, signal: AbortSignal): Promise<CopyList> {
    const { log, accounts, institutions } = this.deps;
    const isRemoteUser = await accounts.remote.fetchAll(() => {
      this.isComplete = false;
    });
    const isOurs = (account: string) => isRemoteUser(account) || institutions.idOf(account) === institutions.id;
    const slices = new EventLoopYielder('listing copies');
    const copies: ListedCopy[] = [];
    let total = 0;
    for await (const account of log.accounts()) {
      const view = await log.view(account, { inPassing: true });
      const { email: holder, username } = view.get('account', account) ?? {};
      if (holder === undefined || isAccountPurged(view) || (user && user !== holder && user !== username)) continue;
      if (!older) await refreshCopyControls(view);
      const groups = older
        ? Array.from(view.list('history'), ({ id }) => view.itemIds(id, 'dataset'))
        : (view.controlledCopies?.().values() ?? []);
      for (const id of [...groups].flatMap((ids) => [...ids])) {
        signal.throwIfAborted();
        if (slices.isDue()) await slices.pause();
        const record = view.get('dataset', id);
        const control = record && (older ? await this.findMissingControl(view, record) : getCopyControl(view, record));
        if (!control || !(isOurs(account) || isOurs(control.owner)) || ++total > LISTED_MAX) continue;
        let state: ListedCopy['state'] = getRequiredRoles(view, record).length > 0 ? 'restricted' : 'unrestricted';
        if (!older) state = (await this.hasManager(control)) ? 'managed' : 'orphaned';
        copies.push({ id, holder, name: record.name.slice(0, 100), original: control.original, state });
      }
    }
    return { copies, total, isComplete: this.isComplete };
  }

  /** Whether a user can still change the original's permissions. An original that is out of reach may have one. */
  async hasManager(control: CopyControl): Promise<boolean> {
    const { original, owner, manage } = control;
    const view = await this.findOriginal(original);
    if (view === 'unknown') return true;
    if (view?.get('dataset', original)?.purged !== false || !isFollowedOriginal(view, control)) return false;
    for (const id of [owner, ...manage]) {
      const rights = this.deps.accounts.rights.defining(id, owner);
      const role = rights?.role.get(id);
      const groups = [...((role && rights?.group.values()) ?? [])].filter(
        (one) => !one.deleted && one.roles.includes(id),
      );
      const users = role ? [role, ...groups].flatMap((one) => one.users) : [id];
      for (const user of role?.deleted ? [] : users) if (await this.isActive(user)) return true;
    }
    return false;
  }

  /** Returns the control that a copy would get now, if it has never had one. */
  private async findMissingControl(view: AccountView, copy: DatasetRecord): Promise<CopyControl | undefined> {
    let [record, isImported] = [copy, false];
    for (let depth = 0; depth < COPIED_FROM_CHAIN_LENGTH_MAX && !copy.purged; depth += 1) {
      const id = record.copiedFrom ?? record.derivedFrom;
      if (id === undefined || record.control !== undefined) break;
      isImported ||= record.hasImportedRoles === true;
      const source = view.get('dataset', id) && !record.isFromLibrary ? view : await this.findOriginal(id);
      const original = source === 'unknown' ? undefined : source?.get('dataset', id);
      if (typeof source !== 'object' || original === undefined) break;
      const control = readOriginalControl(source, original, { holder: view.account, followsLibrary: true });
      const isCovered = isImported || source.get('libraryFolder', original.history) !== undefined;
      if (isCovered && isRestrictive(control) && control.owner !== view.account) return control;
      record = original;
    }
    return undefined;
  }

  private findOriginal(id: string): Promise<AccountView | 'unknown' | undefined> {
    const found =
      this.originals.get(id) ??
      this.deps.viewWith(id).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
        this.isComplete = false;
        return 'unknown' as const;
      });
    this.originals.set(id, found);
    return found;
  }

  private async isActive(account: string): Promise<boolean> {
    const { log, accounts } = this.deps;
    if (!this.activeUsers.has(account) && !isRoleGroupQuotaLogId(account)) {
      const record = (await log.view(account, { inPassing: true, kinds: ['account'] })).get('account', account);
      const email = record?.email ?? (await accounts.people.addressOf(account));
      this.activeUsers.set(
        account,
        email !== undefined && email !== getLibraryAccountNames(account).email && !record?.deleted && !record?.purged,
      );
    }
    return this.activeUsers.get(account) ?? false;
  }
}
