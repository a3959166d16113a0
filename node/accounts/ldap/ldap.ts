/** Puts `accounts.authConf` into effect, and repeats the check of its users. Loads the LDAP code only if it is set. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { AdminFiles } from '../../formats/admin-files.js';
import { logConfigProblems } from '../../formats/config-problems.js';
import type { Accounts } from '../accounts.js';
import type { LdapAuthenticators, LdapAuthenticatorsDeps } from './authenticators.js';
import { ldapErrors } from './errors.js';
import { checkVouchedUsers, type LdapCheckDeps, type LdapCheckReport } from './recheck.js';

export interface LdapServiceDeps extends Pick<LdapCheckDeps, 'namesOf' | 'log'> {
  accounts: LdapAuthenticatorsDeps['accounts'] & Pick<Accounts, 'passwordRules'>;
  clock: Clock;
}

/** A member needs its network to reach the users whose home is another node. */
const FIRST_CHECK_MS = 10_000;

export class LdapService {
  /** What the last check could not do, for the node's health. */
  problems: readonly string[] = [];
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
      const report = await checkVouchedUsers(deps, chain, { signal: background.signal, isForced });
      this.problems = report.problems;
      for (const problem of report.problems)
        deps.log.warn({ problem }, "the check of the directory's users is incomplete");
      return report;
    });
  }

  private use(chain: LdapAuthenticators | undefined): void {
    const { accounts, clock } = this.deps;
    const intervalMs = () => this.options['accounts.recheckSeconds'] * 1000;
    this.chain = chain;
    this.problems = [];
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
