/**
 * Decides who has the roles of a controlled copy, and keeps those roles equal to the original's. The use of an account
 * drives it, so an idle node sends nothing. While an original is unreachable or missing, the stored roles apply.
 */
import { isDeepStrictEqual } from 'node:util';
import type { CopyAccess, CopyControl, CopyGuard } from '../../../protocol/account/copy-control.js';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogEntriesAppliedEvent } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { MultiLogDataLibraryView } from '../libraries/library-view.js';
import { readOriginalControl } from './copy-control.js';
import { PlaceholderCopyRecovery } from './placeholder-copies.js';

export interface ControlledCopyGuardDeps {
  log: Pick<AccountLog, 'view' | 'append' | 'ownerOf' | 'onApplied'>;
  /** Returns a current view of the account or library that has a dataset. */
  viewWith(dataset: string): Promise<AccountView | undefined>;
  institutions: {
    readonly id: string;
    idOf(account: string): string | undefined;
    idOfNode(peer: string | undefined): string | undefined;
    idDefining(role: string, owner: string): string | undefined;
    isFetched(id: string): boolean;
    refresh(accountOrId: string): Promise<void>;
  };
  hasRole(user: string, role: string, institution: string): boolean;
  isAdmin(account: string): boolean;
  isHome(account: string): boolean;
  clock: Clock;
  logger: Logger;
}

/** What this node knows about the originals of one account's copies. */
interface HolderState {
  /** The originals' permissions, where they differ from a stored control, by that control's JSON. */
  newer: Map<string, CopyControl>;
  /** The copies that have been compared with their originals since permissions last changed. */
  compared: Set<string>;
  /** One original in each library or account, through which its logs are fetched, and where it was found. */
  samples: Map<string, string>;
  institutions: Set<string>;
  /** The owners whose originals were found, or are permanently unavailable to this node. */
  settled: Set<string>;
  /** The sources of copied placeholders that no node has. */
  missing: Set<string>;
  /** The number of copied placeholders that the last check left. */
  placeholders: number;
  /** The result of `countChanges` at the last comparison. */
  changes: number;
  checkedAt: number;
  /** Settles when the running check ends or has taken too long to wait for. */
  check: Promise<void> | undefined;
}

/** As for the logs of institutions: a use starts a check after the first time, and waits for it after the second. */
const REFRESH_AFTER_MS = 3000;
const AGE_MAX_MS = 6000;
const WAIT_MS = 3000;
const HOLDERS_MAX = 10_000;
const CONCURRENT_LOOKUPS_MAX = 16;
const COPIES_PER_APPEND = 500;
const LIBRARIES = 'libraries';

export class ControlledCopyGuard implements CopyGuard, LifecycleService {
  private readonly holders = new LruCache<string, HolderState>(HOLDERS_MAX);
  /** Counts the changes of permissions in each log, and under `LIBRARIES` those that any log may have for a library. */
  private readonly changeCounts = new Map<string, number>();
  private readonly background: BackgroundTasks;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: ControlledCopyGuardDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe ??= this.deps.log.onApplied((event) => this.noteChanges(event));
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  async refresh(holder: string): Promise<void> {
    const { log, clock, institutions, isHome } = this.deps;
    const view = await log.view(holder);
    const owners = listOwners(view);
    const state = this.stateOf(holder);
    const isOutdated = () =>
      state.changes !== this.countChanges(owners) ||
      (isHome(holder) && state.placeholders < countPlaceholders(view)) ||
      clock.monotonic() - state.checkedAt > AGE_MAX_MS;
    // A running check may have begun before the latest change.
    if (isOutdated()) await state.check;
    if (isOutdated()) await this.beginCheck(holder, state);
    else this.checkIfDue(holder, state);
    await Promise.all([holder, ...owners, ...state.institutions].map((id) => institutions.refresh(id)));
  }

  getCurrent(holder: string, stored: CopyControl): CopyControl {
    const newer = this.holders.get(holder)?.newer;
    return (newer?.size && newer.get(JSON.stringify(stored))) || stored;
  }

  getAccess(holder: string, control: CopyControl, user: string): CopyAccess {
    // Jobs and workflows use copies without a request.
    this.checkIfDue(holder, this.stateOf(holder));
    if (user === control.owner || this.deps.isAdmin(user)) return 'open';
    const { access, library } = control;
    const results = (library?.length ? [...access, library] : access).map((roles) =>
      this.checkAnyRole(holder, control, user, roles),
    );
    return results.includes('closed') ? 'closed' : (results.find((one) => one !== 'open') ?? 'open');
  }

  isManager(holder: string, control: CopyControl, user: string): boolean {
    const { institutions, isAdmin } = this.deps;
    if (user === control.owner || (isAdmin(user) && getControlInstitution(institutions, control) === institutions.id))
      return true;
    return this.checkAnyRole(holder, control, user, control.manage) === 'open';
  }

  private checkAnyRole(holder: string, control: CopyControl, user: string, roles: readonly string[]): CopyAccess {
    const { institutions, hasRole } = this.deps;
    if (roles.includes(user)) return 'open';
    let isInDoubt =
      !getControlInstitution(institutions, control) && !this.holders.get(holder)?.settled.has(control.owner);
    for (const role of roles) {
      const institution = this.findDefiningLog(role, control, holder);
      if (institution === undefined || !institutions.isFetched(institution)) isInDoubt = true;
      else if (hasRole(user, role, institution)) return 'open';
    }
    return isInDoubt ? 'unconfirmed' : 'closed';
  }

  /** Ids from before a node joined name no institution, so that of such an owner is unknown after an erasure. */
  private findDefiningLog(role: string, control: CopyControl, holder: string): string | undefined {
    const { institutions } = this.deps;
    return institutions.idDefining(role, getControlInstitution(institutions, control) ?? holder);
  }

  private stateOf(holder: string): HolderState {
    const known = this.holders.get(holder);
    if (known) return known;
    const state: HolderState = {
      ...{ newer: new Map(), compared: new Set(), samples: new Map(), institutions: new Set(), settled: new Set() },
      ...{ missing: new Set(), placeholders: 0, changes: -1, checkedAt: Number.NEGATIVE_INFINITY, check: undefined },
    };
    this.holders.set(holder, state);
    return state;
  }

  private noteChanges({ account, entries }: AccountLogEntriesAppliedEvent): void {
    for (const { type, payload } of entries) {
      if (payload.access === undefined && payload.manage === undefined) continue;
      const key = type.startsWith('library.') ? LIBRARIES : type === 'dataset.updated' ? account : undefined;
      if (key !== undefined) this.changeCounts.set(key, (this.changeCounts.get(key) ?? 0) + 1);
    }
  }

  /** Returns a number that rises with every new owner, and with every change that may concern the owners' originals. */
  private countChanges(owners: readonly string[]): number {
    return [LIBRARIES, ...owners].reduce((sum, key) => sum + 1 + (this.changeCounts.get(key) ?? 0), 0);
  }

  private checkIfDue(holder: string, state: HolderState): void {
    if (this.deps.clock.monotonic() - state.checkedAt > REFRESH_AFTER_MS) void this.beginCheck(holder, state);
  }

  private beginCheck(holder: string, state: HolderState): Promise<void> | undefined {
    const { clock } = this.deps;
    if (state.check || this.background.signal.aborted) return state.check;
    const ended = this.checkOriginals(holder, state).finally(() => {
      state.checkedAt = clock.monotonic();
      state.check = undefined;
    });
    this.background.run('compare copies with their originals', () => ended);
    state.check = waitAtMost(clock, WAIT_MS, Promise.allSettled([ended]));
    return state.check;
  }

  private async checkOriginals(holder: string, state: HolderState): Promise<void> {
    const { log, institutions } = this.deps;
    const limit = new Semaphore(CONCURRENT_LOOKUPS_MAX);
    const fetchSample = async ([id, place]: [string, string]) => {
      const found = await limit.run(() => this.findOriginal(id));
      // A library passes to another account when its curator is erased.
      if (found !== 'unreachable' && getPlace(found) !== place) state.changes = -1;
    };
    await Promise.all(Array.from(state.samples, fetchSample));
    await this.recoverPlaceholders(holder, state);
    const view = await log.view(holder);
    const owners = listOwners(view);
    const changes = this.countChanges(owners);
    if (changes !== state.changes) for (const set of [state.compared, state.samples]) set.clear();
    await Promise.all(owners.map((owner) => limit.run(() => this.compareCopies(view, owner, state))));
    state.changes = changes;
    await Promise.all(Array.from(state.institutions, (id) => institutions.refresh(id)));
  }

  private async recoverPlaceholders(holder: string, state: HolderState): Promise<void> {
    const { log, isHome } = this.deps;
    if (!isHome(holder)) return;
    const { missing } = state;
    const findView = async (id: string) => {
      const found = missing.has(id) ? 'gone' : await this.findOriginal(id);
      if (found === 'gone') missing.add(id);
      return found;
    };
    await new PlaceholderCopyRecovery({ log, findView }, await log.view(holder)).run();
    state.placeholders = countPlaceholders(await log.view(holder));
  }

  private async findOriginal(id: string): Promise<AccountView | 'gone' | 'unreachable'> {
    if (this.background.signal.aborted) return 'unreachable';
    try {
      return (await this.deps.viewWith(id)) ?? 'gone';
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return error.kind === 'unavailable' ? 'unreachable' : 'gone';
    }
  }

  private async compareCopies(view: AccountView, owner: string, state: HolderState): Promise<void> {
    const { account: holder } = view;
    const slices = new EventLoopYielder('comparing copies with their originals');
    const sources: AccountView[] = [];
    const outdated: string[] = [];
    let failure: 'gone' | 'unreachable' | undefined;
    for (const id of view.controlledCopies?.().get(owner) ?? []) {
      if (slices.isDue()) await slices.pause();
      const stored = state.compared.has(id) ? undefined : view.get('dataset', id)?.control;
      if (!stored) continue;
      let source = sources.find((one) => hasOriginal(one, stored.original));
      // After one failure, the network is not asked again for each further copy.
      if (!source && (!failure || (failure === 'gone' && (await this.deps.log.ownerOf(stored.original))))) {
        const found = await this.findOriginal(stored.original);
        if (found !== 'unreachable' && found !== failure) state.samples.set(stored.original, getPlace(found));
        if (typeof found === 'string') failure = found;
        else {
          source = found;
          sources.push(found);
        }
      }
      // The import of an unfinished account writes the permissions itself.
      const current = source && !isAccountReadOnly(view) ? followOriginal(source, stored, holder) : undefined;
      if (current && !isDeepStrictEqual(current, stored)) {
        state.newer.set(JSON.stringify(stored), current);
        outdated.push(id);
      }
      // The permissions may have returned to earlier ones, which must not lead on to those in between.
      if (current) state.newer.delete(JSON.stringify(current));
      const { access, library = [], manage } = current ?? stored;
      for (const role of [...access.flat(), ...library, ...manage])
        state.institutions.add(this.findDefiningLog(role, current ?? stored, holder) ?? holder);
      if (source || failure === 'gone') state.compared.add(id);
    }
    if (failure !== 'unreachable') state.settled.add(owner);
    if (this.deps.isHome(holder)) await this.store(holder, outdated, state);
  }

  /** Saves the newer permissions, so that they also apply at a later home that cannot reach the original. */
  private async store(holder: string, outdated: readonly string[], state: HolderState): Promise<void> {
    // The next check repeats a failed write.
    for (const id of outdated) state.compared.delete(id);
    for (let from = 0; from < outdated.length; from += COPIES_PER_APPEND) {
      const build = (now: AccountView) =>
        outdated.slice(from, from + COPIES_PER_APPEND).flatMap((id) => {
          const control = state.newer.get(JSON.stringify(now.get('dataset', id)?.control ?? null));
          return control ? [createDraftEntry('dataset.controlled', { id, control })] : [];
        });
      await this.deps.log.append(holder, build).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
      });
    }
  }
}

function getPlace(found: AccountView | 'gone'): string {
  return found === 'gone' ? found : found.account;
}

function countPlaceholders(view: AccountView): number {
  return view.placeholderCopies?.().size ?? 0;
}

function listOwners(view: AccountView): string[] {
  return [...(view.controlledCopies?.().keys() ?? [])];
}

/** Only the view of a library has the edits that other logs hold for its datasets. */
function hasOriginal(view: AccountView, id: string): boolean {
  if (view instanceof MultiLogDataLibraryView) return view.contains(id);
  return view.get('history', view.get('dataset', id)?.history ?? '') !== undefined;
}

function followOriginal(source: AccountView, stored: CopyControl, holder: string): CopyControl | undefined {
  const original = hasOriginal(source, stored.original) ? source.get('dataset', stored.original) : undefined;
  // The import may have narrowed the roles of a dataset in a history, whereas its copies have those from Galaxy.
  if (original === undefined || (original.hasImportedRoles && original.grants === undefined)) return undefined;
  if (!isFollowedOriginal(source, stored)) return undefined;
  const current = readOriginalControl(source, original, { holder, followsLibrary: stored.library !== undefined });
  return stored.node === undefined ? current : { ...current, node: stored.node };
}

/** False for an imported original in the history of a user who did not manage it in Galaxy. */
export function isFollowedOriginal(source: AccountView, { owner }: CopyControl): boolean {
  return source instanceof MultiLogDataLibraryView || source.account === owner;
}

/** Returns the id of the log of the original's institution. */
export function getControlInstitution(
  institutions: Pick<ControlledCopyGuardDeps['institutions'], 'idOf' | 'idOfNode'>,
  { node, owner }: CopyControl,
): string | undefined {
  return institutions.idOfNode(node) ?? institutions.idOf(owner);
}
