/** Puts `accounts.authConf` into effect, and repeats the check of its users. Loads the LDAP code only if it is set. */

import type { VouchedUser } from '../../../protocol/account/kinds/vouched-user.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { AdminFiles } from '../../formats/admin-files.js';
import { logConfigProblems } from '../../formats/config-problems.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type { Accounts } from '../accounts.js';
import { isBindSource, isSamePerson } from '../vouching/vouched-users.js';
import type { LdapAuthenticators, LdapAuthenticatorsDeps } from './authenticators.js';
import type { LdapPerson } from './directory.js';
import { ldapErrors } from './errors.js';
import { checkVouchedUsers, isEntryOf, isNameHandle, type LdapCheckDeps, type LdapCheckReport } from './recheck.js';

export interface LdapServiceDeps extends Pick<LdapCheckDeps, 'namesOf' | 'log'> {
  accounts: LdapAuthenticatorsDeps['accounts'] & Pick<Accounts, 'passwordRules'>;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  clock: Clock;
}

/** A member needs its network to reach the users whose home is another node. */
const FIRST_CHECK_MS = 10_000;
/** Stored, so that a user who leaves during a restart is not counted among those who vanished together. */
const SPARED_ROW = { ns: NODE_DATABASE_NAMESPACES.ldap, key: 'spared' };

export class LdapService {
  private checkProblems: readonly string[] = [];
  private chain: LdapAuthenticators | undefined;
  private isRepeating = false;
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly mutex = new Semaphore(1);

  constructor(
    private readonly deps: LdapServiceDeps,
    private readonly options: { 'accounts.recheckSeconds': number },
  ) {
    this.background = new BackgroundTasks(deps);
    this.wakeup = new WakeupSignal(deps.clock);
  }

  /** What the last check could not do, and whether sign-in is closed, for the node's health. */
  get problems(): readonly string[] {
    const isClosed = this.chain?.listDirectories().some(({ settings }) => settings.isClosed);
    return isClosed ? [ldapErrors('closed').message, ...this.checkProblems] : this.checkProblems;
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /**
   * Reads the file, and returns a function that puts it into effect.
   * @throws `ldap/bad-conf`
   */
  async prepare(file: string | null, adminFiles: AdminFiles): Promise<() => void> {
    if (file === null) return () => this.use(undefined);
    const [{ readAuthConf }, { LdapAuthenticators }] = await Promise.all([
      import('./auth-conf.js'),
      import('./authenticators.js'),
    ]);
    const { authenticators, problems, fatal } = await readAuthConf(file, adminFiles);
    // A running node keeps the rules that work, rather than lock its users out.
    if (fatal !== undefined)
      throw ldapErrors('bad-conf', { file, reason: `${fatal.entity}: ${fatal.message.replace(/\.$/, '')}` });
    return () => {
      logConfigProblems(this.deps.log, problems);
      this.use(new LdapAuthenticators(this.deps, authenticators));
    };
  }

  /**
   * Compares the users with the directory now.
   * @throws `ldap/no-directory`
   */
  check(isForced = false): Promise<LdapCheckReport> {
    return this.mutex.run(async () => {
      const { chain, deps, background } = this;
      if (!chain?.hasDirectory) throw ldapErrors('no-directory');
      const stored = Buffer.from((await deps.store.get(SPARED_ROW.ns, SPARED_ROW.key)) ?? '[]').toString();
      const spared = new Set(JSON.parse(stored) as string[]);
      const report = await checkVouchedUsers(deps, chain, { signal: background.signal, isForced, spared });
      const value = JSON.stringify(report.spared);
      if (value !== stored) await deps.store.commit([{ ...SPARED_ROW, value }]);
      this.checkProblems = report.problems;
      for (const problem of report.problems)
        deps.log.warn({ problem }, "the check of the directory's users is incomplete");
      return report;
    });
  }

  /**
   * Whether an account's entry still exists. Throws unless that entry is also the only one with the account's address.
   * @throws `ldap/account-tied`, `ldap/tie-unknown`, `ldap/away`
   */
  async confirmOwner(user: VouchedUser, email: string): Promise<boolean> {
    const entry = await this.findTiedEntry(user);
    if (entry === 'gone') return false;
    if (entry === 'unknown') throw ldapErrors('tie-unknown');
    const { owners = [] } = (await this.chain?.findNameOwners('email', email)) ?? {};
    if (owners.length === 0 || !owners.every((identity) => isSamePerson(user, identity)))
      throw ldapErrors('account-tied', { dn: entry.dn });
    return true;
  }

  /** An entry counts as gone if its directory has left the configuration, so that users can move to another one. */
  private async findTiedEntry(user: VouchedUser): Promise<LdapPerson | 'gone' | 'unknown'> {
    const all = this.chain?.listDirectories() ?? [];
    const own = all.filter(({ settings }) => settings.source === user.source || isBindSource(user.source));
    if (all.length > 0 && own.length === 0) return 'gone';
    const searchable = own.filter(({ settings }) => settings.isCheckable);
    if (user.handle === '' || searchable.length === 0) return 'unknown';
    for (const directory of searchable) {
      const person = await directory.findEntry(user.handle);
      if (person !== undefined && isEntryOf(user, person)) return person;
    }
    // An entry that is known only by its DN may have been renamed.
    return isNameHandle(user.handle) ? 'unknown' : 'gone';
  }

  private use(chain: LdapAuthenticators | undefined): void {
    const { accounts, clock } = this.deps;
    const intervalMs = () => this.options['accounts.recheckSeconds'] * 1000;
    this.chain = chain;
    this.checkProblems = [];
    accounts.passwordRules.chain = chain;
    accounts.vouched.offer('ldap', chain?.hasDirectory ?? false);
    if (this.isRepeating) this.wakeup.wake();
    if (this.isRepeating || !chain?.hasDirectory) return;
    this.isRepeating = true;
    this.background.repeat("check the directory's users", {
      clock,
      wakeup: this.wakeup,
      firstDelayMs: Math.min(FIRST_CHECK_MS, intervalMs()),
      pass: async () => {
        if (!this.chain?.hasDirectory) return 'idle';
        await this.check();
        return intervalMs();
      },
    });
  }
}
