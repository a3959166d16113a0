/** Builds the services that notify users and sign them in. Called by services.ts. */

import { httpBaseUrlSchema } from '../../protocol/calls/shapes.js';
import { EmailVerification } from '../accounts/admission/email-verification.js';
import { assertOptionsAllowSignIn } from '../accounts/admission/policy.js';
import { PasswordResetLinks } from '../accounts/auth/password-links.js';
import { LdapService } from '../accounts/ldap/ldap.js';
import { createMailTransport } from '../accounts/mail/from-options.js';
import { OutgoingMailQueue } from '../accounts/mail/mail.js';
import { BroadcastNotifications } from '../accounts/notifications/broadcasts.js';
import { Notifications } from '../accounts/notifications/notifications.js';
import { OpenIdClient } from '../accounts/openid/openid.js';
import { OpenIdSignIn } from '../accounts/openid/sign-in.js';
import { ClearSecretNotifier } from '../accounts/url-secrets/notices.js';
import { ProxySignIn, readProxySignInSecret } from '../accounts/vouching/proxy-sign-in.js';
import { LandingRequests } from '../data/landings/landings.js';
import { JobEmailNotifier } from '../jobs/notices.js';
import type { NodeCore } from './core.js';

export async function createSignInAndNotifyServices(core: NodeCore, siteUrl: () => string) {
  const { options, lifecycle, key, store, ids, log, accounts, neighbours, secrets, guests: leases } = core;
  const { clock, random, logger } = core.runtime;
  assertOptionsAllowSignIn(options);
  const mail = lifecycle.add(
    'e-mail',
    new OutgoingMailQueue({ store, clock, log: logger, carrier: await createMailTransport(options) }),
  );
  const notices = lifecycle.add(
    'job notices',
    new JobEmailNotifier({ log, leases, store, ids, mail, url: siteUrl, clock, logger }),
  );
  const passwords = new PasswordResetLinks({
    accounts,
    mail,
    leases,
    signer: key,
    trust: core.sessionTrust,
    elsewhere: () => neighbours.now.accountCalls,
    url: siteUrl,
    clock,
    log: logger,
  });
  const verification = new EmailVerification({ accounts, mail, sealer: core.keyRing, url: siteUrl, clock });
  const notifications = new Notifications({ accounts, accountLog: log, mail, url: siteUrl, ids, clock });
  lifecycle.add(
    'secret notices',
    new ClearSecretNotifier({ log, store, leases: core.leases, notifications, clock, logger }),
  );
  const broadcasts = lifecycle.add('broadcasts', new BroadcastNotifications({ store, ids, clock }));
  const landings = lifecycle.add(
    'landing requests',
    new LandingRequests({ store, log, secrets, ids, random, clock, elsewhere: () => neighbours.now.accountCalls }),
  );
  const { identities } = accounts;
  const openId = new OpenIdClient({ clock }, options['openid.providers']);
  const entrance = new OpenIdSignIn({
    identities,
    accounts,
    sealer: core.keyRing,
    clock,
    random,
    log: logger,
    openId,
    elsewhere: () => neighbours.now.accountCalls,
  });
  const namesOf = async (account: string) =>
    (await log.view(account, { inPassing: true, kinds: ['account'] })).get('account', account) ??
    neighbours.directory.byId(account);
  const ldap = new LdapService({ accounts, namesOf, store: core.store, clock, log: logger }, options);
  core.monitor?.metrics?.gauge(
    'galaxy_ldap_problems',
    'Reasons why users who left the LDAP directory may keep their access, or why its sign-in is closed.',
    () => ldap.problems.length,
  );
  // The file is read before any service starts, so that its secrets are hidden from the first job.
  const useAuthConf = await ldap.prepare(options['accounts.authConf'], core.adminFiles);
  lifecycle.add('LDAP', { start: async () => useAuthConf(), stop: () => ldap.stop() });
  core.live.prepare(['accounts.authConf', 'accounts.recheckSeconds'], (next) =>
    core.adminFiles.prepareChange((adminFiles) => ldap.prepare(next['accounts.authConf'], adminFiles)),
  );
  const proxy = options['accounts.proxySignIn'];
  const proxySignIn = proxy
    ? new ProxySignIn(
        { vouched: accounts.vouched, clock, secret: await readProxySignInSecret(proxy.secretFile) },
        proxy,
      )
    : undefined;
  return {
    ldap,
    proxySignIn,
    mail,
    notices,
    passwords,
    verification,
    notifications,
    broadcasts,
    landings,
    identities,
    openId,
    entrance,
  };
}

/** Returns the address at which this node signs its institution's users in, if it does. */
export function getSignInUrl({ accounts, options }: Pick<NodeCore, 'accounts' | 'options'>): string | undefined {
  if (!accounts.vouched.isOffered) return undefined;
  return (
    httpBaseUrlSchema.safeParse(options.publicUrl).data ?? httpBaseUrlSchema.safeParse(`http://${options.listen}`).data
  );
}
