/** Copies auth_conf.xml if it has a directory, because a node does not start if the file disappears. */
import { join } from 'node:path';
import { formatConfigProblem } from '../../formats/config-problems.js';
import { parseXml } from '../../toolbox/wrapper/wrapper-xml.js';
import { hasPasswordSignIn } from '../accounts/password-sign-in.js';
import { formatConfigCommand, planFile, planOption, readOption } from './changes.js';
import { readConfigText, readEachFile } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

const SETTING = 'auth_config_file';
const OPTION = 'accounts.authConf';

export async function planAuthConf(context: GalaxySetupContext): Promise<void> {
  const { dataFolder, config, label } = context;
  if (!hasPasswordSignIn(context.settings)) return;
  await readEachFile(context, SETTING, async (source) => {
    const text = await readConfigText(source);
    const { parseAuthConf } = await import('../../accounts/ldap/auth-conf.js');
    const { authenticators, problems } = parseAuthConf(parseXml(text, source), source);
    // Without a directory, the file could only take passwords away from this node's existing users.
    if (!authenticators.some(({ kind }) => kind === 'ldap')) {
      const isDefault = problems.length === 0 && authenticators.every(({ kind }) => kind === 'local');
      if (!isDefault)
        context.report(
          'sign-in-setting',
          SETTING,
          `It has no usable directory, and is left out. To apply it anyway: ${formatConfigCommand(OPTION, source)}`,
        );
    }
    for (const problem of problems) context.report('sign-in-setting', SETTING, formatConfigProblem(problem));
    if (!authenticators.some(({ kind }) => kind === 'ldap')) return;
    const path = join('sign-in', label, 'auth_conf.xml');
    const file = join(dataFolder, path);
    // The file contains the password of the service account.
    const change = await planFile(dataFolder, path, text, 0o600);
    const isInUse = readOption(config, OPTION) === file;
    context.propose({ ...change, apply: () => change.apply().then(() => isInUse) });
    if (problems.every(({ level }) => level !== 'error')) context.propose(planOption(config, OPTION, file));
    else context.report('sign-in-setting', SETTING, `Correct the copy, and run: ${formatConfigCommand(OPTION, file)}`);
  });
}
