/** Decides whose stored password the old server accepted. One that it ignored must not open an account here. */
import { readFile } from 'node:fs/promises';
import {
  childElement,
  childElements,
  elementText,
  parseXml,
  parseXmlBoolean,
  type XmlElement,
} from '../../toolbox/wrapper/wrapper-xml.js';
import type { GalaxyServerSettings } from '../source/server.js';

export type PasswordSignInRule = (email: string) => boolean;

/**
 * Reads the rule from the settings and from `auth_conf.xml`.
 * @throws if that file is configured or present, and cannot be read
 */
export async function readPasswordSignInRule(settings: GalaxyServerSettings): Promise<PasswordSignInRule> {
  if (isSettingOn(settings, 'use_remote_user') || isSettingOn(settings, 'disable_local_accounts')) return () => false;
  const [file] = settings.paths('auth_config_file');
  if (file === undefined) return () => true;
  try {
    return createPasswordSignInRule(parseXml(await readFile(file), file));
  } catch (error) {
    const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT';
    if (isAbsent && (settings.written.auth_config_file ?? null) === null) return () => true;
    throw error;
  }
}

/** Galaxy asks its authenticators in turn, and most end the attempt if they reject a password. */
export function createPasswordSignInRule(root: XmlElement): PasswordSignInRule {
  const steps = childElements(root).map((one) => {
    const type = textOf(childElement(one, 'type'))?.trim();
    const onFailure = textOf(childElement(childElement(one, 'options'), 'continue-on-failure')) ?? 'False';
    const passesOn = (type === 'ldap' || type === 'activedirectory') && onFailure !== 'False';
    return { isLocal: type === 'localdb', passesOn, filter: textOf(childElement(one, 'filter')) };
  });
  return (email) => {
    for (const { isLocal, passesOn, filter } of steps) {
      const applies = filter === undefined || matchFilter(filter, email);
      if (isLocal && applies === true) return true;
      if (!isLocal && !passesOn && applies !== false) return false;
    }
    return false;
  };
}

/** A filter is Python. Returns undefined for any but the documented test of an address's ending. */
function matchFilter(filter: string, email: string): boolean | undefined {
  const [, not, , , ending] = /^\s*(not\s+)?(['"])\{email\}\2\.endswith\((['"])([^'"\\{}]*)\3\)\s*$/.exec(filter) ?? [];
  return ending === undefined ? undefined : email.endsWith(ending) === (not === undefined);
}

function textOf(element: XmlElement | undefined): string | undefined {
  return element && elementText(element);
}

export function isSettingOn(settings: Pick<GalaxyServerSettings, 'value'>, name: string): boolean {
  return parseXmlBoolean(String(settings.value(name)), false);
}
