/** Reads and checks the options of an LDAP authenticator. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { readCertificates } from '../../../protocol/runtime/outgoing/child-environment.js';
import { formatIgnoredKeys } from '../../formats/config-problems.js';
import type { GroupMapping } from '../vouching/memberships.js';
import type { AuthenticatorOptions } from './auth-conf.js';
import { isValidLdapFilter } from './connection.js';
import { fillFilter, listNameFields, listTemplateFields, NAME_FIELDS } from './templates.js';

export interface LdapSettings {
  /** Names the directory by its DNs' suffix, so that its users outlast a change of server. */
  source: string;
  /** Tried in order. */
  servers: { url: string; usesStartTls: boolean }[];
  tls: Pick<ConnectionOptions, 'ca' | 'cert' | 'key'>;
  /** Whether nobody may sign in, because a restriction is misspelt. Those who have signed in are still checked. */
  isClosed?: boolean;
  timeoutMs: number;
  /** Absent if users bind without being searched first. */
  search?: { base: string; filter: string; user: string | undefined; password: string };
  /** Whether the directory can be searched without a user's names. */
  isCheckable: boolean;
  /** The attributes that the templates use. */
  attributes: string[];
  bind: { user: string; password: string };
  /** A text that one of the user's `memberOf` values must contain. */
  requiredGroup: string | undefined;
  registration: { isAutomatic: boolean; email: string; username: string };
  groups: { attribute: string; become: GroupMapping['become'] } | undefined;
}

const TIMEOUT_SECONDS = 10;
const TIMEOUT_SECONDS_MAX = 60;

class UnusableSetting extends Error {}

/** Reports an error and returns undefined if the options cannot work, or would admit users without their password. */
export function readLdapSettings(options: AuthenticatorOptions, type: string): LdapSettings | undefined {
  try {
    return readSettings(options, type);
  } catch (error) {
    if (!(error instanceof UnusableSetting)) throw error;
    options.report('error', error.message);
    for (const name of options.listUnread()) options.raw(name);
    return undefined;
  }
}

function readSettings(options: AuthenticatorOptions, type: string): LdapSettings {
  const attributes = options
    .text('search-fields')
    ?.split(/\s*,\s*/)
    .filter(Boolean);
  const entryFields = [...NAME_FIELDS, ...(attributes ? ['dn', ...attributes.map((one) => one.toLowerCase())] : [])];
  const template = (name: string, fields: readonly string[], text = options.text(name)) => {
    if (text === undefined) throw new UnusableSetting(`${name} is missing.`);
    if (listTemplateFields(text).every((field) => fields.includes(field))) return text;
    throw new UnusableSetting(
      `${name} may use only these fields: ${fields.join(', ') || 'none'}. Write a brace twice.`,
    );
  };
  const search = attributes && readSearch(options, template);
  const bind = {
    user: template('bind-user', entryFields),
    password: template('bind-password', [...entryFields, 'password']),
  };
  if (listTemplateFields(bind.user).length === 0 || !listTemplateFields(bind.password).includes('password'))
    throw new UnusableSetting('bind-user must name the user, and bind-password must contain {password}.');
  if (search && !listNameFields(bind.user).every((name) => listNameFields(search.filter).includes(name)))
    throw new UnusableSetting(
      "bind-user has a name that search-filter does not use, so one user's password could open another's account. Use {dn}.",
    );
  const isCheckable = search !== undefined && listTemplateFields(search.base + (search.user ?? '')).length === 0;
  if (!isCheckable)
    options.report(
      'warning',
      'Users who are removed from the directory keep their sessions and API keys, because the node cannot search it on its own. Add search-fields, search-filter, and a fixed search-base and search-user.',
    );
  // The templates show which of the user's names is needed.
  options.flag('login-use-username');
  const optional = (name: string, otherwise: string) => template(name, entryFields, options.text(name) ?? otherwise);
  const hasGroup = options.text('search-memberof-filter') !== undefined;
  return {
    source: `ldap ${findSuffix(search?.base ?? bind.user)}`.slice(0, 1024),
    servers: readServers(options, template('server', []), type),
    ...readConnectionOptions(options),
    ...(search && { search }),
    isCheckable,
    attributes: attributes ?? [],
    bind,
    requiredGroup: hasGroup ? template('search-memberof-filter', entryFields) : undefined,
    registration: {
      isAutomatic: options.flag('auto-register'),
      email: optional('auto-register-email', '{email}'),
      username: optional('auto-register-username', '{username}'),
    },
    groups: readGroups(options),
  };
}

function readSearch(
  options: AuthenticatorOptions,
  template: (name: string, fields: readonly string[], text?: string) => string,
): NonNullable<LdapSettings['search']> {
  const written = template('search-filter', NAME_FIELDS).replace(/\s*\n\s*/g, '');
  if (listTemplateFields(written).length === 0)
    throw new UnusableSetting('search-filter must contain {email} or {username}.');
  const filter = written.startsWith('(') ? written : `(${written})`;
  if (!isValidLdapFilter(fillFilter(filter, { email: 'a@b.example', username: 'a' })))
    throw new UnusableSetting('search-filter is not a valid LDAP filter.');
  const hasUser = options.text('search-user') !== undefined;
  return {
    base: template('search-base', NAME_FIELDS),
    filter,
    user: hasUser ? template('search-user', NAME_FIELDS) : undefined,
    password: hasUser ? template('search-password', [], options.raw('search-password')) : '',
  };
}

function readServers(options: AuthenticatorOptions, text: string, type: string): LdapSettings['servers'] {
  // Galaxy's ldap3 always encrypts. Its other types cannot use StartTLS, so start-tls is this node's addition.
  const wantsTls = options.flag('start-tls') || type === 'ldap3';
  return text.split(/[\s,]+/).map((written) => {
    const parsed = URL.parse(written.includes('://') ? written : `ldaps://${written}`);
    if (!parsed?.hostname || !/^ldaps?:$/.test(parsed.protocol))
      throw new UnusableSetting('server must be an ldaps:// or ldap:// address.');
    const url = `${parsed.protocol}//${parsed.host}`;
    const isPlain = parsed.protocol === 'ldap:';
    if (isPlain && !wantsTls)
      options.report(
        'warning',
        `The connection to ${url} is not encrypted, so passwords can be read on the network. Use ldaps://, or add <start-tls>True</start-tls>.`,
      );
    return { url, usesStartTls: isPlain && wantsTls };
  });
}

function readConnectionOptions(options: AuthenticatorOptions): Pick<LdapSettings, 'tls' | 'timeoutMs'> {
  const tls: LdapSettings['tls'] = {};
  const authorities: string[] = [];
  const ignored: string[] = [];
  let seconds = TIMEOUT_SECONDS;
  for (const pair of options.text('ldap-options')?.split(',') ?? []) {
    const [name = '', value = ''] = pair.split('=').map((part) => part.trim());
    try {
      if (name === 'OPT_X_TLS_CACERTFILE') authorities.push(...requireCertificates([value]));
      else if (name === 'OPT_X_TLS_CACERTDIR')
        authorities.push(...requireCertificates(readdirSync(value).map((file) => join(value, file))));
      else if (name === 'OPT_X_TLS_CERTFILE') tls.cert = readFileSync(value);
      else if (name === 'OPT_X_TLS_KEYFILE') tls.key = readFileSync(value);
      else if (/^OPT_(NETWORK_)?TIMEOUT$/.test(name) && Number(value) > 0)
        seconds = Math.min(Number(value), TIMEOUT_SECONDS_MAX);
      else if (name !== 'OPT_X_TLS_REQUIRE_CERT') ignored.push(`${name} in ldap-options`);
      else if (!/_(DEMAND|HARD)$/.test(value))
        options.report(
          'warning',
          `${name} has no effect: the certificate is always verified. Name a private authority or the server's own certificate with OPT_X_TLS_CACERTFILE.`,
        );
    } catch (error) {
      throw new UnusableSetting(`${name} cannot be used: ${getErrorMessage(error)}.`);
    }
  }
  if (ignored.length > 0) options.report('note', formatIgnoredKeys(ignored));
  return { tls: authorities.length > 0 ? { ...tls, ca: authorities } : tls, timeoutMs: seconds * 1000 };
}

function requireCertificates(files: string[]): string[] {
  const found = files.flatMap(readCertificates);
  if (found.length === 0) throw new Error('no certificate in PEM format can be read there');
  return found;
}

function readGroups(options: AuthenticatorOptions): LdapSettings['groups'] {
  const [asRoles, asGroups] = [options.flag('auto-create-roles'), options.flag('auto-create-groups')];
  const isThroughGroups = options.flag('auto-assign-roles-to-groups-only');
  const written = options.text('auto-register-roles');
  if (isThroughGroups && !(asRoles && asGroups))
    throw new UnusableSetting('auto-assign-roles-to-groups-only needs auto-create-roles and auto-create-groups.');
  if (!asRoles && !asGroups) {
    if (written !== undefined)
      options.report(
        'note',
        'auto-register-roles has no effect unless auto-create-roles or auto-create-groups is True.',
      );
    return undefined;
  }
  const attribute = /^\{([\w.;-]+)\}$/.exec(written ?? '')?.[1];
  if (attribute === undefined)
    throw new UnusableSetting('auto-register-roles must name one attribute, such as {memberOf}.');
  const direct = asRoles && asGroups ? 'both' : asRoles ? 'role' : 'group';
  return { attribute, become: isThroughGroups ? 'role-of-group' : direct };
}

/** Returns the `dc=` parts of a DN, or else its last part. */
function findSuffix(name: string): string {
  const parts = name.toLowerCase().replace(/\s+/g, '').split(',');
  return parts.filter((part) => part.startsWith('dc=')).join(',') || (parts.at(-1) ?? '');
}
