/**
 * This folder signs users in through LDAP and Active Directory, as Galaxy's auth_conf.xml describes.
 *
 * This file reads that file. An authenticator that cannot be followed signs nobody in, and still keeps out the users
 * whom it might have kept out.
 */
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { AdminFiles } from '../../formats/admin-files.js';
import {
  type ConfigFilePlace,
  type ConfigFileProblem,
  ConfigProblemCollector,
  findMeantKey,
} from '../../formats/config-problems.js';
import {
  childElement,
  childElements,
  elementText,
  parseXml,
  parseXmlBoolean,
  type XmlElement,
} from '../../toolbox/wrapper/wrapper-xml.js';
import type { LoginNames } from '../vouching/password-rules.js';
import { type AuthFilter, parseAuthFilter } from './auth-filter.js';
import { type LdapSettings, readLdapSettings } from './directory-settings.js';
import { ldapErrors } from './errors.js';

const AUTH_CONF_BYTES_MAX = 2 ** 20;

export interface Authenticator {
  /** `rejects` stands for every type or filter that this node cannot follow. */
  kind: 'local' | 'ldap' | 'rejects';
  appliesTo: AuthFilter;
  /** Whether the next authenticator is asked if this one does not accept the user. */
  passesOn: boolean;
  allowsRegistration: boolean | 'challenge';
  allowsPasswordChange: boolean;
  /** Set if a restriction of registration is misspelt. */
  closesSignUp?: boolean;
  /** Undefined if the options of an `ldap` authenticator have an error. */
  directory?: LdapSettings | undefined;
}

export interface AuthConf {
  authenticators: Authenticator[];
  problems: ConfigFileProblem[];
  /** The first error with which the file cannot take effect. A misspelt restriction only closes its authenticator. */
  fatal: ConfigFileProblem | undefined;
}

/** The elements under `<options>`. Those that are never read are reported as having no effect. */
export class AuthenticatorOptions {
  private readonly texts = new Map<string, string>();
  private readonly unread = new Set<string>();

  constructor(
    element: XmlElement | undefined,
    readonly report: (level: ConfigFileProblem['level'], message: string) => void,
  ) {
    for (const option of childElements(element)) {
      this.texts.set(option.name, elementText(option));
      this.unread.add(option.name);
    }
  }

  /** Returns the text with its surrounding space, which a password may have. */
  raw(name: string): string | undefined {
    this.unread.delete(name);
    return this.texts.get(name) || undefined;
  }

  text(name: string): string | undefined {
    return this.raw(name)?.trim() || undefined;
  }

  flag(name: string): boolean {
    return parseXmlBoolean(this.text(name), false);
  }

  setDefault(name: string, text: string): void {
    if (!this.texts.has(name)) this.texts.set(name, text);
  }

  listUnread(): string[] {
    return [...this.unread];
  }
}

const LDAP_TYPES = ['ldap', 'ldap3', 'activedirectory'];
/** The options without which more people would get in, or their passwords would travel unencrypted. */
const RESTRICTING_OPTIONS = ['search-memberof-filter', 'search-filter', 'search-fields', 'start-tls', 'allow-register'];

/** @throws `ldap/bad-conf` */
export async function readAuthConf(file: string, adminFiles = new AdminFiles()): Promise<AuthConf> {
  try {
    const root = parseXml(await adminFiles.readBytes(file, AUTH_CONF_BYTES_MAX), file);
    if (root.name !== 'auth') throw new Error('its root element is not <auth>');
    for (const keyFile of childElements(root).flatMap(listKeyFiles)) adminFiles.record(keyFile);
    return parseAuthConf(root, file);
  } catch (cause) {
    throw ldapErrors('bad-conf', { file, reason: getErrorMessage(cause).replace(/\.$/, '') }, { cause });
  }
}

/** Lists an authenticator's client keys, whether or not it can be followed. */
function listKeyFiles(authenticator: XmlElement): string[] {
  const pairs = childElements(childElement(authenticator, 'options'), 'ldap-options').flatMap((one) =>
    elementText(one).split(','),
  );
  return pairs.flatMap((pair) => /^OPT_X_TLS_KEYFILE\s*=\s*(.+)$/.exec(pair.trim())?.[1] ?? []);
}

export function parseAuthConf(root: XmlElement, file: string): AuthConf {
  const problems = new ConfigProblemCollector();
  const misspellings = new ConfigProblemCollector();
  const authenticators = childElements(root).map((element, index) => {
    const type = elementText(childElement(element, 'type')).trim();
    const place = { file, line: element.line, entity: `authenticator ${index + 1} (${type || 'no type'})` };
    const authenticator = readAuthenticator(element, type, place, problems);
    return closeIfMisspelt(authenticator, element, (message) => misspellings.add('error', place, message));
  });
  // The first authenticator that allows a registration decides, so all of them must refuse.
  if (authenticators.some(({ closesSignUp }) => closesSignUp))
    for (const authenticator of authenticators) authenticator.allowsRegistration = false;
  if (authenticators.length === 0)
    problems.add(
      'note',
      { file, entity: '<auth>' },
      'It has no authenticator, so no user of this institution can use a password.',
    );
  const fatal = problems.list().find(({ level }) => level === 'error');
  return { authenticators, problems: [...problems.list(), ...misspellings.list()], fatal };
}

/** Finds the elements that look like a restriction, but are misspelt or in the wrong place. */
function findMisspellings(authenticator: XmlElement): { written: XmlElement; meant: string }[] {
  const unknown = [
    ...childElements(authenticator).filter(({ name }) => name !== 'filter'),
    ...childElements(childElement(authenticator, 'options')).filter(({ name }) => !RESTRICTING_OPTIONS.includes(name)),
  ];
  return unknown.flatMap((written) => {
    const meant = /member.?of/i.test(written.name)
      ? 'search-memberof-filter'
      : findMeantKey(written.name, ['filter', ...RESTRICTING_OPTIONS]);
    return meant === undefined ? [] : { written, meant };
  });
}

/** Closes what a misspelt restriction was meant to guard, because ignoring it would let everybody in. */
function closeIfMisspelt(
  authenticator: Authenticator,
  element: XmlElement,
  report: (message: string) => void,
): Authenticator {
  const closed = { ...authenticator };
  for (const { written, meant } of findMisspellings(element)) {
    const closesSignUp = meant === 'allow-register' || (meant === 'filter' && closed.kind === 'local');
    if (closesSignUp) closed.closesSignUp = true;
    else if (closed.directory) closed.directory = { ...closed.directory, isClosed: true };
    else continue;
    const effect = closesSignUp ? 'nobody can register' : 'this directory signs nobody in';
    const parent = meant === 'filter' ? 'authenticator' : 'options';
    report(
      `<${written.name}> looks like a restriction but is unknown there, so ${effect}. Write <${meant}> directly inside <${parent}>.`,
    );
  }
  return closed;
}

function readAuthenticator(
  element: XmlElement,
  type: string,
  place: ConfigFilePlace,
  problems: ConfigProblemCollector,
): Authenticator {
  const options = new AuthenticatorOptions(childElement(element, 'options'), (level, message) => {
    problems.add(level, place, message);
  });
  // Without these two, the other options would be invalid, and the node would not start.
  const hasSearch = childElement(childElement(element, 'options'), 'search-base') !== undefined;
  for (const { written, meant } of hasSearch ? findMisspellings(element) : [])
    if (meant === 'search-filter' || meant === 'search-fields') options.setDefault(meant, elementText(written));
  const source = elementText(childElement(element, 'filter')).trim();
  // In Galaxy, an empty <filter> evaluates to None.
  const filter = childElement(element, 'filter') ? parseAuthFilter(source || 'False') : () => true;
  const [isLocal, isLdap] = [type === 'localdb', LDAP_TYPES.includes(type)];
  const registration = options.text('allow-register') ?? 'true';
  const common: Authenticator = {
    kind: isLocal ? 'local' : 'rejects',
    appliesTo: filter ?? (() => !isLocal),
    passesOn: isLocal || (isLdap && readPassesOn(options)),
    allowsRegistration: registration.toLowerCase() === 'challenge' ? 'challenge' : parseXmlBoolean(registration, true),
    allowsPasswordChange: options.flag('allow-password-change'),
  };
  if (filter === undefined) {
    const effect = common.passesOn ? '' : ', and later authenticators are never asked';
    const known = 'endswith, startswith, ==, !=, in, not, and, or';
    options.report(
      'warning',
      `Its filter is not understood, so it signs nobody in${effect}. A filter may compare {email} and {username} with ${known}.`,
    );
    return common;
  }
  if (!isLocal && !isLdap) {
    if (type !== 'alwaysreject')
      options.report(
        'warning',
        'This type is not supported. It signs nobody in, and rejects every user whom its filter selects.',
      );
    return common;
  }
  const directory = isLdap ? readLdapSettings(options, type) : undefined;
  if (isLdap && common.allowsPasswordChange)
    options.report('note', 'allow-password-change has no effect: users change their password in the directory.');
  const strays = childElements(element).filter(({ name }) => !['type', 'filter', 'options'].includes(name));
  problems.addIgnoredKeys(place, [...strays.map(({ name }) => name), ...options.listUnread()]);
  return isLdap ? { ...common, kind: 'ldap', directory } : common;
}

function readPassesOn(options: AuthenticatorOptions): boolean {
  const text = options.raw('continue-on-failure') ?? 'False';
  if (text !== 'False' && !parseXmlBoolean(text, false))
    options.report('note', 'As in Galaxy, continue-on-failure is on unless it is exactly "False".');
  return text !== 'False';
}

/** Lists the authenticators that a user with these names can reach, in order. */
export function selectAuthenticators(authenticators: readonly Authenticator[], names: LoginNames): Authenticator[] {
  const applying = authenticators.filter(({ appliesTo }) => appliesTo(names));
  const last = applying.findIndex(({ passesOn }) => !passesOn);
  return last < 0 ? applying : applying.slice(0, last + 1);
}
