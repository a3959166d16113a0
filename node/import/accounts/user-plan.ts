/**
 * This folder imports a Galaxy server's users, rights and libraries. This file decides which account each user gets,
 * without changing anything.
 */
import type { AccountRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { ThroughputLimiter } from '../../../protocol/runtime/waiting/throttle.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../protocol/wire/limits.js';
import { checkEmail, checkUsername } from '../../accounts/account-rules.js';
import type { Accounts } from '../../accounts/accounts.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { rejectMappingProblems } from './errors.js';
import { createFinding } from './rules.js';
import {
  describeUserConflict,
  USER_NAME_FIELDS,
  type UserConflict,
  type UserDecision,
  type UserMapping,
  type UserNameField,
} from './user-mapping.js';
import { type GalaxyUser, readGalaxyUsers } from './user-rows.js';
import { type ImportedUserState, readImportedUserStates } from './user-state.js';

export interface UserPlanDeps {
  store: Pick<KeyValueStore, 'iterate'>;
  log: Pick<AccountLog, 'census' | 'view'>;
  accounts: Pick<Accounts, 'admission' | 'byLogin' | 'isAdmin' | 'isHome'>;
  clock: Clock;
  isErased(account: string): boolean;
  isOwnUser(account: string): boolean;
  isLocalOnly(account: string): boolean;
  isInNetwork: boolean;
  /** The node's `openid.providers`. */
  providers: readonly { id: string; issuer: string }[];
}

export type UserPlanSource = Pick<GalaxyImportContext, 'server' | 'settings' | 'database' | 'idOf' | 'signal'>;

export interface PlannedAccount extends Record<UserNameField, string> {
  account: string;
  /** Whether the account existed before the import. Releasing the import must leave its placement as it is. */
  isMerged: boolean;
  /** Whether the account's present address or name differs from the planned one. */
  isRenamed: boolean;
  state: ImportedUserState;
}

export interface ImportedUserPlan {
  /** The users who are imported, by row. */
  users: Map<number, PlannedAccount>;
  accountOf(row: number): string | undefined;
  /** Users of earlier runs whom the old server has since purged, or whose row is gone. */
  closed: { row: number; account: string; isMerged: boolean; isPurged: boolean; state: ImportedUserState }[];
  /** Users who are not imported until the mapping file decides. `formatUserMapping(plan)` writes that file. */
  conflicts: UserConflict[];
  /** The decisions about users who are not imported yet, from the mapping file and from earlier runs. */
  decisions: Map<number, UserDecision>;
  /** The account that holds the libraries, if there are any. Nobody can sign in to it. */
  libraryAccount: string | undefined;
  findings: ImportFinding[];
}

/** Half of what the coordinator allows a member, so that the node's users can still sign in. */
export const DIRECTORY_CALLS_PER_SECOND = LIBP2P_PROTOCOL_LIMITS.directory.callsPerMinuteMax / 60 / 2;
const SEPARATE_ACCOUNTS_ADVICE = 'two users of the old server stay two accounts, so give one another `email`';
const CONCURRENT_LOOKUPS = 16;
/** Galaxy numbers its rows from 1. */
export const LIBRARY_ACCOUNT_ROW = 0;

type ListedUser = Pick<
  GalaxyUser,
  'row' | UserNameField | 'isDeleted' | 'isPurged' | 'isInactive' | 'isUnproven' | 'findings'
>;

/** A user who gets an account of their own if the wanted names are free. */
interface Candidate {
  user: ListedUser;
  planned: PlannedAccount;
  record: AccountRecord | undefined;
  decision: UserDecision;
  reasons: UserConflict['reasons'];
  /** The other accounts that have the wanted names. */
  holders: { [F in UserNameField]?: string };
  isAddressRepeated?: boolean;
}

/** @throws `import/bad-mapping`, `directory/away` */
export function planImportedUsers(
  deps: UserPlanDeps,
  source: UserPlanSource,
  mapping: UserMapping = new Map(),
): Promise<ImportedUserPlan> {
  return new UserPlanner(deps, source).run(mapping);
}

/** Lists the accounts that no earlier run is known to have created. */
export function listNewAccounts({ users, libraryAccount }: ImportedUserPlan): string[] {
  const fresh = [...users.values()].filter(({ isMerged, state }) => !isMerged && state.account === undefined);
  return fresh.map(({ account }) => account).concat(libraryAccount ?? []);
}

class UserPlanner {
  private readonly plan: ImportedUserPlan = {
    users: new Map(),
    accountOf: (row) => this.plan.users.get(row)?.account,
    closed: [],
    conflicts: [],
    decisions: new Map(),
    libraryAccount: undefined,
    findings: [],
  };
  private readonly problems: string[] = [];
  private readonly candidates: Candidate[] = [];
  /** The accounts that have, or are about to get, a user of this server. */
  private readonly used = new Set<string>();
  private readonly pace: ThroughputLimiter;

  constructor(
    private readonly deps: UserPlanDeps,
    private readonly source: UserPlanSource,
  ) {
    this.pace = new ThroughputLimiter(deps.clock, DIRECTORY_CALLS_PER_SECOND);
  }

  async run(mapping: UserMapping): Promise<ImportedUserPlan> {
    const { plan, source } = this;
    const states = await readImportedUserStates(this.deps.store, source.server);
    for (const { account } of states.values()) if (account !== undefined) this.used.add(account);
    const unseen = new Set([...states.keys(), ...mapping.keys()]);
    const issuers = new Set(this.deps.providers.map(({ issuer }) => issuer));
    for await (const page of readGalaxyUsers(source)) {
      for (const { password: _password, key: _key, identities, ...user } of page) {
        unseen.delete(user.row);
        await this.decide(user, states.get(user.row) ?? {}, mapping.get(user.row));
        for (const { issuer } of identities) {
          if (!issuers.has(issuer)) this.report('identity-provider', user.row, issuer);
          issuers.add(issuer);
        }
      }
    }
    for (const row of unseen) {
      const state = states.get(row);
      if (state === undefined) this.problems.push(`user ${row}: the old server has no such user`);
      else if (state.account !== undefined && !this.deps.isErased(state.account)) this.close(row, state, false);
    }
    rejectMappingProblems(this.problems);
    await this.assignNames();
    const [library] = await source.database.query('SELECT id FROM library LIMIT 1');
    const libraryAccount = source.idOf('galaxy_user', LIBRARY_ACCOUNT_ROW);
    if (library !== undefined && !this.deps.isErased(libraryAccount)) plan.libraryAccount = libraryAccount;
    return plan;
  }

  private async decide(user: ListedUser, state: ImportedUserState, given: UserDecision | undefined): Promise<void> {
    const { row } = user;
    const account = state.account ?? this.source.idOf('galaxy_user', row);
    if (this.deps.isErased(account)) return this.report('user-erased', row);
    if (user.isPurged) return this.close(row, state, true);
    const record = state.account === undefined ? undefined : await this.recordOf(account);
    if (record?.purged) return this.report('user-erased', row);
    const decision = given ?? state.decision ?? {};
    if (record !== undefined) {
      if (given !== undefined) await this.checkUnchanged(row, given, state, record);
      if (state.isMerged) return this.merge(user, record, state);
    } else {
      if (Object.keys(decision).length > 0) this.plan.decisions.set(row, decision);
      if (decision.skip) return this.report('user-skipped', row);
      if (decision.merge !== undefined) return this.decideMerge(user, decision.merge, decision.verified === true);
    }
    const chosen = USER_NAME_FIELDS.filter((field) => state.chosen?.includes(field) || decision[field] !== undefined);
    const nameOf = (field: UserNameField) =>
      decision[field] ?? (record !== undefined && chosen.includes(field) ? record[field] : user[field].trim());
    const names = { email: nameOf('email'), username: nameOf('username') };
    const planned = { account, ...names, isMerged: false, isRenamed: false, state: { ...state, chosen } };
    this.candidates.push({ user, planned, record, decision, reasons: {}, holders: {} });
  }

  private close(row: number, state: ImportedUserState, isPurged: boolean): void {
    const { account, isMerged = false } = state;
    if (account !== undefined) this.plan.closed.push({ row, account, isMerged, isPurged, state });
    this.report(isPurged ? 'user-purged' : 'user-removed', row);
  }

  private async checkUnchanged(row: number, given: UserDecision, state: ImportedUserState, record: AccountRecord) {
    const target = given.merge === undefined ? undefined : await this.findHolder(given.merge);
    const isOtherName = (field: UserNameField) =>
      given[field] !== undefined &&
      (state.isMerged || (state.chosen?.includes(field) && given[field] !== record[field]));
    const isOtherMerge = given.merge !== undefined && !(state.isMerged && target === record.id);
    if (given.skip || isOtherMerge || USER_NAME_FIELDS.some(isOtherName))
      this.problems.push(`user ${row}: already imported into the account ${record.id}, so the decision cannot change`);
  }

  private async decideMerge(user: ListedUser, login: string, isVerified: boolean): Promise<void> {
    const account = await this.findHolder(login);
    const record =
      account !== undefined && this.deps.accounts.isHome(account) ? await this.recordOf(account) : undefined;
    const obstacle =
      account === undefined
        ? `there is no such account on this node; ${SEPARATE_ACCOUNTS_ADVICE}`
        : await this.findMergeObstacle({ ...user, isUnproven: user.isUnproven && !isVerified }, record);
    if (obstacle === undefined && record !== undefined) this.merge(user, record, {});
    else this.problems.push(`user ${user.row}: cannot be merged into ${login}, because ${obstacle}`);
  }

  private async findMergeObstacle(user: ListedUser, record: AccountRecord | undefined): Promise<string | undefined> {
    const { isOwnUser, isInNetwork, isLocalOnly } = this.deps;
    if (record === undefined) return 'this node is not the home of that account';
    if (!isOwnUser(record.id)) return 'that account belongs to another institution';
    if (this.used.has(record.id)) return `that account already has a user of this server; ${SEPARATE_ACCOUNTS_ADVICE}`;
    if (record.deleted || user.isDeleted) return 'one of the two is deleted';
    // Anyone can register an address that is not theirs, and would get the other person's data.
    if (this.deps.accounts.admission.isAddressInDoubt(record) || user.isInactive)
      return 'one of the two has not confirmed its address';
    if (user.isUnproven)
      return 'the old server did not confirm addresses; check that both are the same person, and add `verified: true`';
    if (isInNetwork && !isLocalOnly(record.id))
      return 'the data would leave the institution at once; first run `galaxy-node user local-only` for that account';
    const [job] = (await this.deps.log.view(record.id)).openJobs();
    if (job !== undefined) return 'that account has unfinished jobs, whose results it could not store while read-only';
    return undefined;
  }

  private merge(user: ListedUser, { id: account, email, username }: AccountRecord, state: ImportedUserState): void {
    this.used.add(account);
    this.plan.users.set(user.row, { account, email, username, isMerged: true, isRenamed: false, state });
    this.report('user-merged', user.row, account);
    if (this.deps.accounts.isAdmin(account)) this.report('user-merged-administrator', user.row, account);
    this.plan.findings.push(...user.findings.filter(({ rule }) => !rule.startsWith('password-')));
  }

  /** Gives each name to its present holder, or else to a user for whom it was chosen, or else to the oldest active one. */
  private async assignNames(): Promise<void> {
    const slices = new EventLoopYielder('planning the imported users');
    for (let first = 0; first < this.candidates.length; first += CONCURRENT_LOOKUPS) {
      await Promise.all(this.candidates.slice(first, first + CONCURRENT_LOOKUPS).map((one) => this.checkNames(one)));
      if (slices.isDue(CONCURRENT_LOOKUPS)) await slices.pause();
    }
    for (const field of USER_NAME_FIELDS) {
      this.ignoreFreedNames(field);
      const reserved = new Map<string, number>();
      const rankOf = ({ decision, user }: Candidate) => (decision[field] !== undefined ? 0 : user.isDeleted ? 2 : 1);
      const ranked = await slices.sorted(this.candidates, (a, b) => rankOf(a) - rankOf(b));
      await slices.each(ranked, (candidate) => {
        const { user, planned, reasons, holders } = candidate;
        if (field === 'email')
          candidate.isAddressRepeated = reserved.has(normalise(planned.email)) || this.used.has(holders.email ?? '');
        if (reasons[field] !== undefined) return;
        const name = normalise(planned[field]);
        if (reserved.has(name)) reasons[field] = `is also that of user ${reserved.get(name)}`;
        else reserved.set(name, user.row);
      });
    }
    await slices.each(this.candidates, (candidate) => this.conclude(candidate));
  }

  /** A name is free if this run purges its holder. For a new user it is free too if the holder gets another first. */
  private ignoreFreedNames(field: UserNameField): void {
    const purged = new Set(this.plan.closed.flatMap((one) => (one.isPurged && !one.isMerged ? one.account : [])));
    const isLeaving = ({ planned, record, reasons }: Candidate) =>
      record !== undefined && reasons[field] === undefined && normalise(planned[field]) !== normalise(record[field]);
    const leaving = new Set(this.candidates.filter(isLeaving).map(({ planned }) => planned.account));
    for (const { record, reasons, holders } of this.candidates) {
      const holder = holders[field] ?? '';
      if (purged.has(holder) || (record === undefined && leaving.has(holder))) delete reasons[field];
    }
  }

  private async checkNames({ planned, record, reasons, holders }: Candidate): Promise<void> {
    for (const field of USER_NAME_FIELDS) {
      const name = planned[field];
      if (name === record?.[field]) continue;
      if (!isValidName(field, name)) {
        reasons[field] = name === '' ? 'is missing' : 'is not valid here';
        continue;
      }
      const holder = (await this.findHolder(name)) ?? planned.account;
      if (holder === planned.account) continue;
      holders[field] = holder;
      reasons[field] = `belongs to the account ${holder}`;
    }
  }

  private conclude({ user, planned, record, reasons, isAddressRepeated = false }: Candidate): void {
    const { row, email, username, isUnproven } = user;
    const detail = describeUserConflict({ reasons });
    if (detail !== '' && record === undefined) {
      this.plan.conflicts.push({ row, email, username, isUnproven, isAddressRepeated, reasons });
      this.report('user-conflict', row, detail);
      return;
    }
    if (detail !== '') this.report('user-name-kept', row, detail);
    for (const field of USER_NAME_FIELDS) {
      if (record === undefined) continue;
      if (reasons[field] === undefined) planned.isRenamed ||= planned[field] !== record[field];
      else {
        // A choice that could not be applied is not final.
        planned[field] = record[field];
        planned.state.chosen = planned.state.chosen?.filter((one) => one !== field) ?? [];
      }
    }
    if (planned.state.chosen?.length) this.report('user-renamed', row, planned.state.chosen.join(', '));
    this.plan.users.set(row, planned);
    this.plan.findings.push(...user.findings);
  }

  private async findHolder(login: string): Promise<string | undefined> {
    this.source.signal.throwIfAborted();
    if (this.deps.isInNetwork) await this.pace.take(1, this.source.signal);
    return (await this.deps.accounts.byLogin(login))?.account;
  }

  private async recordOf(account: string): Promise<AccountRecord | undefined> {
    const { census } = this.deps.log;
    return census.recordOf(await census.of(account));
  }

  private report(rule: Parameters<typeof createFinding>[0], row: number, detail?: string): void {
    this.plan.findings.push(createFinding(rule, 'galaxy_user', row, detail));
  }
}

function normalise(name: string): string {
  return name.normalize('NFC').toLowerCase();
}

/** A public name from a release that allowed capital letters is kept as it is, because it is part of links. */
function isValidName(field: UserNameField, name: string): boolean {
  try {
    if (field === 'email') checkEmail(name);
    else checkUsername(name.replace(/[A-Z]/g, 'a'));
    return true;
  } catch (error) {
    if (isDomainError(error, 'accounts/invalid')) return false;
    throw error;
  }
}
