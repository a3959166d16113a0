/**
 * Client and server of `/galaxy/account/1`: operations that an account's home performs for a user connected to another
 * node.
 */

import type { z } from 'zod';
import type { LandingRequestContent } from '../../protocol/account/kinds/landing.js';
import { type DatasetAccessRolesChange, homeNodeAccountCalls } from '../../protocol/calls/account.js';
import {
  type AdminActionOnUser,
  type AdminActionResult,
  administerUserCall,
} from '../../protocol/calls/administration.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import {
  callPeer,
  defineRpcHandler,
  type RpcHandler,
  type RpcMethodDefinition,
  serveCalls,
} from '../../protocol/wire/rpc.js';
import type { SignInResult } from '../accounts/accounts.js';
import type { AnonymousUsers, RemoteAnonymousDataImporter } from '../accounts/anonymous-users.js';
import type { HomeNodePasswordResetClient, PasswordResetLinks } from '../accounts/auth/password-links.js';
import { accountErrors } from '../accounts/errors.js';
import { defineHomeHandler, type HomeCallClient, type HomeRequestSchema } from '../accounts/home-calls.js';
import type { HomeNodeOpenIdSignInClient, OpenIdSignIn } from '../accounts/openid/sign-in.js';
import type { LandingRequestQuery, LandingRequests, RemoteLandingRequestClient } from '../data/landings/landings.js';
import type { DatasetCopyAccessPropagator } from '../data/sharing/copy-restrictions.js';
import type { AccountLogTransport } from '../network/homes/log-collector.js';
import type { WriteReplicationWaiter } from '../network/replication/second-holder.js';
import { getPreviousReleaseActionFields, getPreviousReleasePasswordFields } from './previous-release.js';

export class AccountRpcEndpoint
  implements
    HomeCallClient,
    HomeNodePasswordResetClient,
    HomeNodeOpenIdSignInClient,
    RemoteAnonymousDataImporter,
    RemoteLandingRequestClient
{
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      passwords: Pick<PasswordResetLinks, 'mailTo' | 'choose'>;
      entrance: Pick<OpenIdSignIn, 'enter'>;
      visitors: Pick<AnonymousUsers, 'takeIn'>;
      landings: Pick<LandingRequests, 'answer'>;
      copies?: Pick<DatasetCopyAccessPropagator, 'inLibrariesOf'>;
      secondHolder: Pick<WriteReplicationWaiter, 'wrap'>;
      administer?: (
        peer: string,
        account: string,
        action: AdminActionOnUser,
      ) => Promise<AdminActionResult<AdminActionOnUser>>;
      courier: Pick<AccountLogTransport, 'pull'>;
      /** Returns the PeerId of the member with the given node number. */
      member: (node: number) => string | undefined;
      /** Returns the PeerId of the account's home node, or undefined if it is unknown. */
      homeOf: (account: string) => Promise<string | undefined>;
      isHome: (account: string) => boolean;
      clock: Clock;
      log: Logger;
    },
  ) {}

  /** `featureCalls` are the handlers that features have registered, such as those of `HomeCalls`. */
  async serve(featureCalls: readonly RpcHandler[] = []): Promise<void> {
    const { passwords, entrance, visitors, landings, courier } = this.deps;
    const calls = [
      defineHomeHandler(this.deps, homeNodeAccountCalls.sendLink, async ({ account }) => {
        await passwords.mailTo(account);
        return {};
      }),
      defineHomeHandler(
        this.deps,
        homeNodeAccountCalls.choosePassword,
        async ({ link, password, revokesKeys = false }) => {
          const signedIn = await passwords.choose(link, password, undefined, revokesKeys);
          return { ...toSignInResponse(signedIn), ...getPreviousReleasePasswordFields(revokesKeys) };
        },
      ),
      defineHomeHandler(this.deps, homeNodeAccountCalls.enter, async ({ account, ...credentials }) => {
        return toSignInResponse(await entrance.enter(account, credentials));
      }),
      defineHomeHandler(this.deps, homeNodeAccountCalls.takeVisitor, async ({ account, visitor }, { peer, signal }) => {
        await courier.pull(peer, visitor, signal);
        await visitors.takeIn(visitor, account);
        return {};
      }),
      defineRpcHandler(homeNodeAccountCalls.landing, async (request) => {
        const content = await landings.answer(request);
        return content === undefined ? {} : { content };
      }),
      defineRpcHandler(administerUserCall, async ({ account, action }, { peer }) => {
        if (this.deps.administer === undefined) throw accountErrors('elsewhere');
        return { ...(await this.deps.administer(peer, account, action)), ...getPreviousReleaseActionFields(action) };
      }),
      defineHomeHandler(this.deps, homeNodeAccountCalls.restrictCopies, async ({ account, changes }) => {
        if (this.deps.copies === undefined) throw accountErrors('elsewhere');
        await this.deps.copies.inLibrariesOf(account, changes);
        return {};
      }),
      ...featureCalls,
    ];
    // Respond only once a second holder has the log entries that the call wrote, because the calling node cannot itself
    // wait for their replication.
    const confirmed = calls.map(({ def, handle }) => ({ def, handle: this.deps.secondHolder.wrap(handle) }));
    await serveCalls(this.deps, 'account', confirmed);
  }

  async sendLink(account: string): Promise<void> {
    await this.callHome(homeNodeAccountCalls.sendLink, { account });
  }

  async choose(
    account: string,
    link: string,
    password: string,
    revokesKeys = false,
  ): Promise<{ home: string; handOff: string | undefined }> {
    const home = await this.home(account);
    const { handOff } = await callPeer(this.deps.host, home, homeNodeAccountCalls.choosePassword, {
      account,
      link,
      password,
      revokesKeys,
    });
    return { home, handOff };
  }

  async enter(account: string, credentials: { issuer: string; idToken: string; nonce: string }): Promise<SignInResult> {
    const home = await this.home(account);
    const { handOff } = await callPeer(this.deps.host, home, homeNodeAccountCalls.enter, { account, ...credentials });
    return { account, here: false, home, ...(handOff === undefined ? {} : { handOff }) };
  }

  async takeVisitor(account: string, visitor: string): Promise<void> {
    await this.callHome(homeNodeAccountCalls.takeVisitor, { account, visitor });
  }

  async landing(node: number, request: LandingRequestQuery): Promise<LandingRequestContent | undefined> {
    const peer = this.deps.member(node);
    if (peer === undefined) return undefined;
    return (await callPeer(this.deps.host, peer, homeNodeAccountCalls.landing, request)).content;
  }

  async restrictCopies(account: string, changes: DatasetAccessRolesChange[]): Promise<void> {
    await this.callHome(homeNodeAccountCalls.restrictCopies, { account, changes });
  }

  async callHome<Req extends HomeRequestSchema, Res extends z.ZodType>(
    call: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
  ): Promise<z.output<Res>> {
    return callPeer(this.deps.host, await this.home(request.account), call, request);
  }

  private async home(account: string): Promise<string> {
    const home = await this.deps.homeOf(account);
    if (home === undefined) throw accountErrors('elsewhere');
    return home;
  }
}

function toSignInResponse({ home, handOff }: SignInResult) {
  return { home, ...(handOff === undefined ? {} : { handOff }) };
}
