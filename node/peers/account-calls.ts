/** Between nodes, over `/galaxy/account/1`: what an account's home does for its owner while she is at another node. */

import type { LandingContent } from '../../protocol/account/kinds/landing.js';
import { accountCalls, type RestrictionChange } from '../../protocol/calls/account.js';
import { administerCall, type UserAction, type UserActionResult } from '../../protocol/calls/administration.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { answer, call, serveCalls } from '../../protocol/wire/rpc.js';
import type { SignedIn } from '../accounts/accounts.js';
import type { PasswordLinks, PasswordsElsewhere } from '../accounts/auth/password-links.js';
import { accountErrors } from '../accounts/errors.js';
import type { Entrance, EntranceElsewhere } from '../accounts/openid/entrance.js';
import type { Visitors, VisitorsElsewhere } from '../accounts/visitors.js';
import type { LandingQuestion, Landings, LandingsElsewhere } from '../data/landings/landings.js';
import type { CopyRestrictions } from '../data/sharing/copy-restrictions.js';
import type { LogCourier } from '../network/homes/gathering.js';
import type { SecondHolder } from '../network/replication/second-holder.js';

export class AccountCalls implements PasswordsElsewhere, EntranceElsewhere, VisitorsElsewhere, LandingsElsewhere {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'handle' | 'openStream'>;
      passwords: Pick<PasswordLinks, 'mailTo' | 'choose'>;
      entrance: Pick<Entrance, 'enter'>;
      visitors: Pick<Visitors, 'takeIn'>;
      landings: Pick<Landings, 'answer'>;
      copies?: Pick<CopyRestrictions, 'inLibrariesOf'>;
      secondHolder?: Pick<SecondHolder, 'wrap'> | undefined;
      administer?: (peer: string, account: string, action: UserAction) => Promise<UserActionResult<UserAction>>;
      courier: Pick<LogCourier, 'pull'>;
      /** The PeerId of the member with this number. */
      member: (node: number) => string | undefined;
      /** Where the account is at home; undefined while it is not known. */
      homeOf: (account: string) => Promise<string | undefined>;
      isHome: (account: string) => boolean;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async serve(): Promise<void> {
    const { passwords, entrance, visitors, landings, courier } = this.deps;
    const calls = [
      answer(accountCalls.sendLink, async ({ account }) => {
        this.mustBeHome(account);
        await passwords.mailTo(account);
        return {};
      }),
      answer(accountCalls.choosePassword, async ({ account, link, password }) => {
        // Never asked on: two nodes that are mistaken about a home must not ask each other in circles.
        this.mustBeHome(account);
        return letIn(await passwords.choose(link, password));
      }),
      answer(accountCalls.enter, async ({ account, ...word }) => {
        this.mustBeHome(account);
        return letIn(await entrance.enter(account, word));
      }),
      answer(accountCalls.takeVisitor, async ({ account, visitor }, { peer, signal }) => {
        this.mustBeHome(account);
        await courier.pull(peer, visitor, signal);
        await visitors.takeIn(visitor, account);
        return {};
      }),
      answer(accountCalls.landing, async (question) => {
        const content = await landings.answer(question);
        return content === undefined ? {} : { content };
      }),
      answer(administerCall, async ({ account, action }, { peer }) => {
        if (this.deps.administer === undefined) throw accountErrors('elsewhere');
        return this.deps.administer(peer, account, action);
      }),
      answer(accountCalls.restrictCopies, async ({ account, changes }) => {
        this.mustBeHome(account);
        if (this.deps.copies === undefined) throw accountErrors('elsewhere');
        await this.deps.copies.inLibrariesOf(account, changes);
        return {};
      }),
    ];
    // The calling node answers its user next, and cannot wait for entries that this node wrote.
    const confirmed = calls.map(({ def, handle }) => ({ def, handle: this.deps.secondHolder?.wrap(handle) ?? handle }));
    await serveCalls(this.deps, 'account', confirmed);
  }

  async sendLink(account: string): Promise<void> {
    await call(this.deps.host, await this.home(account), accountCalls.sendLink, { account });
  }

  async choose(
    account: string,
    link: string,
    password: string,
  ): Promise<{ home: string; handOff: string | undefined }> {
    const home = await this.home(account);
    const { handOff } = await call(this.deps.host, home, accountCalls.choosePassword, { account, link, password });
    return { home, handOff };
  }

  async enter(account: string, word: { issuer: string; idToken: string; nonce: string }): Promise<SignedIn> {
    const home = await this.home(account);
    const { handOff } = await call(this.deps.host, home, accountCalls.enter, { account, ...word });
    return { account, here: false, home, ...(handOff === undefined ? {} : { handOff }) };
  }

  async takeVisitor(account: string, visitor: string): Promise<void> {
    await call(this.deps.host, await this.home(account), accountCalls.takeVisitor, { account, visitor });
  }

  async landing(node: number, question: LandingQuestion): Promise<LandingContent | undefined> {
    const peer = this.deps.member(node);
    if (peer === undefined) return undefined;
    return (await call(this.deps.host, peer, accountCalls.landing, question)).content;
  }

  async restrictCopies(account: string, changes: RestrictionChange[]): Promise<void> {
    await call(this.deps.host, await this.home(account), accountCalls.restrictCopies, { account, changes });
  }

  private mustBeHome(account: string): void {
    if (!this.deps.isHome(account)) throw accountErrors('elsewhere');
  }

  private async home(account: string): Promise<string> {
    const home = await this.deps.homeOf(account);
    if (home === undefined) throw accountErrors('elsewhere');
    return home;
  }
}

function letIn({ home, handOff }: SignedIn) {
  return { home, ...(handOff === undefined ? {} : { handOff }) };
}
