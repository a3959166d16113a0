/** Turns Galaxy's `use_remote_user` and its companions into `accounts.proxySignIn`. */
import { join } from 'node:path';
import { proxySignInSchema } from '../../accounts/vouching/proxy-header.js';
import { isUsableProxySecret } from '../../accounts/vouching/proxy-sign-in.js';
import { isSettingOn } from '../accounts/password-sign-in.js';
import { formatConfigCommand, planFile, planOption } from './changes.js';
import type { GalaxySetupContext } from './setup-context.js';

const OPTION = 'accounts.proxySignIn';

export async function planRemoteUser(context: GalaxySetupContext): Promise<void> {
  const { settings, dataFolder, config, label } = context;
  if (!isSettingOn(settings, 'use_remote_user')) return;
  const report = (detail: string) => context.report('proxy-sign-in', 'use_remote_user', detail);
  const textOf = (name: string) => String(settings.value(name) ?? '').trim() || undefined;
  const path = join('sign-in', label, 'proxy-secret');
  const given = {
    secretFile: join(dataFolder, path),
    header: textOf('remote_user_header'),
    mailDomain: textOf('remote_user_maildomain'),
    logoutUrl: textOf('remote_user_logout_href'),
  };
  const { data, error } = proxySignInSchema.safeParse(
    Object.fromEntries(Object.entries(given).filter(([, value]) => value)),
  );
  if (data === undefined) {
    const problems = error.issues.map(({ path, message }) => `${path.join('.')} ${message}`);
    return report(`Set ${OPTION} yourself, because ${problems.join(', and ')}.`);
  }
  const secret = textOf('remote_user_secret') ?? '';
  if (!isUsableProxySecret(secret)) {
    const command = formatConfigCommand(OPTION, { ...data, secretFile: '/PATH/OF/SECRET_FILE' });
    return report(`remote_user_secret is missing or too short. Give the proxy a secret, and run: ${command}`);
  }
  const change = await planFile(dataFolder, path, `${secret}\n`, 0o600);
  context.propose({ ...change, apply: () => change.apply().then(() => true) });
  context.propose(planOption(config, OPTION, data));
  const closing = [formatConfigCommand('allowRegistration', false), formatConfigCommand('accounts.providerOnly', true)];
  report(`The old server had no sign-up form and no passwords. For the same: ${closing.join(' && ')}`);
  report(`API keys work only while their user has signed in with a browser within ${data.lapseDays} days (lapseDays).`);
  report(
    `Jobs may be able to read the secret in the old server's files. Replace it in ${data.secretFile} and at the proxy.`,
  );
}
