/** Decides whose stored password the old server accepted. One that it ignored must not open an account here. */
import { readFile } from 'node:fs/promises';
import type { LoginNames } from '../../accounts/vouching/password-rules.js';
import { parseXml, parseXmlBoolean, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import type { GalaxyServerSettings } from '../source/server.js';

/** Returns whether the old server checked a user's password against its own database, and against a directory. */
export type PasswordSignInRule = (names: LoginNames) => { isLocal: boolean; isLdap: boolean };

/**
 * Reads the rule from the settings and from `auth_conf.xml`.
 * @throws if that file is configured or present, and cannot be read
 */
export async function readPasswordSignInRule(settings: GalaxyServerSettings): Promise<PasswordSignInRule> {
  if (!hasPasswordSignIn(settings)) return () => ({ isLocal: false, isLdap: false });
  const onlyLocal = () => ({ isLocal: true, isLdap: false });
  const [file] = settings.paths('auth_config_file');
  if (file === undefined) return onlyLocal;
  try {
    return await createPasswordSignInRule(parseXml(await readFile(file), file));
  } catch (error) {
    const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT';
    if (isAbsent && (settings.written.auth_config_file ?? null) === null) return onlyLocal;
    throw error;
  }
}

export async function createPasswordSignInRule(root: XmlElement): Promise<PasswordSignInRule> {
  const { parseAuthConf, selectAuthenticators } = await import('../../accounts/ldap/auth-conf.js');
  const { authenticators } = parseAuthConf(root, root.file);
  return (names) => {
    const kinds = selectAuthenticators(authenticators, names).map(({ kind }) => kind);
    return { isLocal: kinds.includes('local'), isLdap: kinds.includes('ldap') };
  };
}

export function hasPasswordSignIn(settings: Pick<GalaxyServerSettings, 'value'>): boolean {
  return !isSettingOn(settings, 'use_remote_user') && !isSettingOn(settings, 'disable_local_accounts');
}

export function isSettingOn(settings: Pick<GalaxyServerSettings, 'value'>, name: string): boolean {
  return parseXmlBoolean(String(settings.value(name)), false);
}
