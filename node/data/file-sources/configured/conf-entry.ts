/** Turns one entry of file_sources_conf.yml into a source that can be built for each user. */
import { resolve, sep } from 'node:path';
import { getErrorMessage, isDomainError } from '../../../../protocol/runtime/errors.js';
import { capitalise } from '../../../../protocol/runtime/text/text.js';
import type { AdminFiles } from '../../../formats/admin-files.js';
import { findMeantKey } from '../../../formats/config-problems.js';
import type { ConfiguredSource } from '../catalog.js';
import { type FileSource, SOURCE_ID_PATTERN } from '../file-sources.js';
import type { FileSourceTemplate } from '../own/template.js';
import { parseAccessRule } from './access-rule.js';
import {
  ConfEntryError,
  type ConfTextPart,
  type ConfTextScope,
  getFixedStart,
  listUserFields,
  parseConfText,
  renderConfText,
} from './conf-text.js';
import type { SourceUserNames } from './name-registry.js';
import { buildPreferenceTemplate } from './preference-template.js';
import { CONF_SOURCE_TYPES, type ConfSourceType, type ConfValues, isConfTrue } from './source-types.js';

export interface ConfEntryContext extends ConfTextScope {
  /** The folder at which relative paths start. */
  folder: string;
  adminFiles: AdminFiles;
  warn(message: string): void;
  ignoreKeys(keys: string[]): void;
}

export type ConfEntry = Readonly<Record<string, unknown>>;
type Settings = Map<string, readonly ConfTextPart[]>;

const RULE_KEYS = ['requires_roles', 'requires_groups'];
const FLAG_KEYS = ['writable', 'browsable', 'disable_templating', 'anon', 'tls', 'prefer_links', 'own_users_only'];
const COMMON_KEYS = [
  'type',
  'id',
  'label',
  'doc',
  'writable',
  'browsable',
  'disable_templating',
  'own_users_only',
  ...RULE_KEYS,
];
/** Ignoring a misspelt restriction would open the source to everyone. */
const RULE_LOOKALIKE = /^(?:(?:requi|allow|permit|restrict|deny|denied).*(?:role|group|users).*|roles?|groups?)$/i;
const FILE_KEYS = ['pkey', 'config_file', 'remote'];
const RCLONE_SECRET_FILE =
  /^options\.(?:key|service[_-]account|(?:shared[_-])?credentials|service[_-]principal)[_-]file$/;
export const SAMPLE_NAMES: SourceUserNames = { id: '0', email: 'name@example.org', username: 'name' };

/** Returns what users may know about an entry, and who they are. A rule that cannot be read admits nobody. */
export function describeConfEntry(
  entry: ConfEntry,
): Pick<ConfiguredSource, 'identity' | 'admits' | 'isOpen' | 'isForOwnUsers'> {
  const values = flattenEntry(entry);
  const { uriRoot } = CONF_SOURCE_TYPES.get(values.type ?? '')?.stock ?? {};
  const { id = '', label = id, doc = '', requires_roles: roles, requires_groups: groups } = values;
  const [hasRoles, hasGroups] = [roles, groups].map((rule) =>
    rule === undefined ? () => true : parseAccessRule(rule),
  );
  const isClosed = findRuleProblem(entry) !== undefined;
  const isOpen = !isClosed && roles === undefined && groups === undefined;
  return {
    identity: {
      ...{ id, label: label.slice(0, 200), doc: doc.trim().slice(0, 1000), uriRoot, pluginType: values.type },
      writable: isConfTrue(values.writable),
      browsable: isConfTrue(values.browsable ?? 'true'),
      accessRules: { roles, groups },
    },
    admits: (user) => !isClosed && hasRoles?.(user.roles) === true && hasGroups?.(user.groups) === true,
    isOpen,
    isForOwnUsers: !isOpen || isConfTrue(values.own_users_only),
  };
}

function findRuleProblem(entry: ConfEntry): string | undefined {
  for (const [key, rule] of Object.entries(entry)) {
    if (!RULE_KEYS.includes(key)) {
      if (RULE_LOOKALIKE.test(key)) return `"${key}" is unknown. Write ${RULE_KEYS.join(' or ')}.`;
      // A source is browsable by default, so only "false" restricts it.
      const meant = findMeantKey(key, [
        ...RULE_KEYS,
        'own_users_only',
        ...(isConfTrue(String(rule)) ? [] : ['browsable']),
      ]);
      if (meant !== undefined && meant !== key) return `"${key}" is unknown. Write ${meant}.`;
    } else if (rule !== null && rule !== '' && (typeof rule !== 'string' || parseAccessRule(rule) === undefined)) {
      return `"${key}" must be names joined by and, or, not and parentheses. Put a name with spaces in single quotes.`;
    }
  }
  return undefined;
}

/** Returns the entry's texts with the defaults of its type. Nested keys are joined with dots. */
function flattenEntry(entry: ConfEntry): ConfValues {
  const flatten = (value: unknown, key: string): [string, string][] => {
    if (typeof value !== 'object') return value === '' ? [] : [[key, String(value)]];
    return Object.entries(value ?? {}).flatMap(([name, inner]) => flatten(inner, key ? `${key}.${name}` : name));
  };
  return { ...CONF_SOURCE_TYPES.get(String(entry.type))?.stock?.defaults, ...Object.fromEntries(flatten(entry, '')) };
}

/**
 * Reads an entry. One that users fill in becomes a template.
 * @throws `ConfEntryError`
 */
export async function readConfEntry(
  entry: ConfEntry,
  context: ConfEntryContext,
): Promise<ConfiguredSource | FileSourceTemplate> {
  const values = flattenEntry(entry);
  const type = requireType(values.type);
  const described = describeConfEntry(entry);
  const { id, label, doc, writable = false } = described.identity;
  if (!SOURCE_ID_PATTERN.test(id))
    throw new ConfEntryError('"id" must be a short name of letters, digits, "_", "." and "-".');
  const badFlag = FLAG_KEYS.find((key) => !/^(?:true|yes|on|1|false|no|off|0)$/i.test(values[key] ?? 'false'));
  const problem = findRuleProblem(entry) ?? (badFlag && `"${badFlag}" must be true or false.`);
  if (problem !== undefined) throw new ConfEntryError(problem);
  const { settings, ignored } = readSettings(values, type, context);
  try {
    if (![...settings.values()].flat().some((part) => typeof part === 'object' && 'preference' in part)) {
      await addFileSettings(settings, context);
      const source = toConfiguredSource(described, type, settings, context);
      if (source.userFields.length > 0 && isConfTrue(values.prefer_links)) ignored.push('prefer_links');
      if (isConfTrue(values.anon)) ignored.push(...['key', 'secret'].filter((key) => settings.has(key)));
      context.ignoreKeys(ignored);
      if (values.type === 's3fs' && !settings.has('key') && !isConfTrue(values.anon))
        context.warn('It has no "key", so its requests are anonymous. A node does not use credentials of its machine.');
      return source;
    }
    if (type.userType === undefined || type.stock || !described.isOpen) {
      const what = described.isOpen ? `of the type "${values.type}"` : 'that is restricted to roles or groups';
      throw new ConfEntryError(`It uses preferences, but users cannot fill in a source ${what}.`, 'note');
    }
    const template = buildPreferenceTemplate({ id, label, doc, writable }, type.userType, settings);
    context.ignoreKeys(ignored);
    context.warn('It uses preferences, so its URIs do not work. Users add it as a source of their own instead.');
    return template;
  } catch (error) {
    if (!isDomainError(error)) throw error;
    throw new ConfEntryError(`${capitalise(String(error.data.reason))}.`);
  }
}

/** Returns the local folder of an entry that cannot be used, if its type and root are enough to tell. */
export async function findEntryFolder(entry: ConfEntry, context: ConfEntryContext): Promise<string | undefined> {
  const { type = null, root = null, disable_templating = null } = entry;
  const silent = { ...context, warn: () => {}, ignoreKeys: () => {} };
  try {
    return (await readConfEntry({ id: 'closed', type, root, disable_templating }, silent)).folder;
  } catch (error) {
    if (error instanceof ConfEntryError) return undefined;
    throw error;
  }
}

/** Records the secret files that an entry names. They must stay hidden even if the entry cannot be used. */
export async function recordEntryFiles(entry: ConfEntry, context: ConfEntryContext): Promise<void> {
  const values = flattenEntry(entry);
  const settings: Settings = new Map();
  try {
    for (const [key, text] of Object.entries(values)) {
      if (!FILE_KEYS.includes(key) && !RCLONE_SECRET_FILE.test(key)) continue;
      settings.set(key, isConfTrue(values.disable_templating) ? [text] : parseConfText(key, text, context));
    }
    await addFileSettings(settings, context);
  } catch (error) {
    // `readConfEntry` reports the problem.
    if (!(error instanceof ConfEntryError)) throw error;
  }
  for (const [key, parts] of settings) {
    if (RCLONE_SECRET_FILE.test(key) && isFixedText(parts))
      context.adminFiles.record(resolve(renderConfText(parts, {})));
  }
}

function isFixedText(parts: readonly ConfTextPart[]): boolean {
  return parts.every((part) => typeof part === 'string' || 'variable' in part);
}

function requireType(name: string | undefined): ConfSourceType {
  if (name === undefined) throw new ConfEntryError('"type" is missing.');
  const type = CONF_SOURCE_TYPES.get(name);
  if (type === undefined) throw new ConfEntryError(`The type "${name.slice(0, 50)}" is not supported.`, 'note');
  return type;
}

function readSettings(values: ConfValues, type: ConfSourceType, scope: ConfTextScope) {
  const settings: Settings = new Map();
  const ignored: string[] = [];
  const spellings = new Map<string, string>();
  for (const [written, text] of Object.entries(values)) {
    const key = (Object.hasOwn(type.aliases ?? {}, written) && type.aliases?.[written]) || written;
    if (type.keys.some((known) => (known.endsWith('.') ? key.startsWith(known) : key === known))) {
      // If an entry has both a key and its alias, the later one overrides the earlier, which is reported as ignored.
      ignored.push(...[spellings.get(key) ?? []].flat());
      spellings.set(key, written);
      const isPlain = isConfTrue(values.disable_templating) && text !== type.stock?.defaults[key];
      settings.set(key, isPlain ? [text] : parseConfText(written, text, scope));
    } else if (!COMMON_KEYS.includes(key) && type.fixedFlags?.[key] !== isConfTrue(text)) ignored.push(written);
  }
  return { settings, ignored };
}

/** Replaces the keys that name a file with the file's content, except those that rclone reads itself. */
async function addFileSettings(settings: Settings, { folder, adminFiles }: ConfEntryContext): Promise<void> {
  const fixed = (key: string) => {
    const parts = settings.get(key);
    if (!isFixedText(parts ?? [])) throw new ConfEntryError(`"${key}" must be the same for all users.`);
    return parts && renderConfText(parts, {});
  };
  const read = (key: string, path: string) =>
    adminFiles.readText(resolve(folder, path)).catch((error: unknown) => {
      throw new ConfEntryError(`The file in "${key}" cannot be read: ${getErrorMessage(error)}.`);
    });
  const [key, file, remote] = FILE_KEYS.map(fixed);
  if (key !== undefined && !key.includes('PRIVATE KEY')) settings.set('pkey', [await read('pkey', key)]);
  for (const name of settings.keys()) if (name.startsWith('options.')) fixed(name);
  if (file === undefined && remote === undefined) return;
  const sections = file === undefined ? [] : (await read('config_file', file)).split(/^(?=\[)/m);
  const section = sections.find((text) => text.startsWith(`[${remote?.replace(/:$/, '')}]`));
  if (section === undefined)
    throw new ConfEntryError('"remote" must name a section of the unencrypted rclone.conf in "config_file".');
  for (const [, name, value = ''] of section.matchAll(/^[ \t]*(\w+)[ \t]*=[ \t]*(.*?)[ \t\r]*$/gm))
    if (!settings.has(`options.${name}`)) settings.set(`options.${name}`, [value]);
}

function toConfiguredSource(
  described: ReturnType<typeof describeConfEntry>,
  type: ConfSourceType,
  settings: Settings,
  context: ConfEntryContext,
): ConfiguredSource {
  const { identity } = described;
  const userFields = [...new Set(listUserFields([...settings.values()].flat()))];
  // A name in a URL cannot change the host once a slash has ended it.
  const hasUserHost = ['host', 'port', 'url', 'endpoint_url', 'token_url'].some(
    (key) => !/^(?:\w+:\/\/)?[^/]*[^/:]\//.test(getFixedStart(settings.get(key) ?? []) ?? 'fixed/'),
  );
  const build = (names: Partial<SourceUserNames>): FileSource => {
    const rendered = [...settings].map(([key, parts]) => [key, renderConfText(parts, names)] as const);
    const built = type.build(Object.fromEntries(rendered.filter(([, text]) => text !== '')), identity);
    const source = { ...built, ...identity, hasUserHost, isPersonal: userFields.length > 0 };
    return 'folder' in source ? { ...source, folder: resolve(context.folder, source.folder) } : source;
  };
  const sample = build(SAMPLE_NAMES);
  if (userFields.length === 0 || !('folder' in sample)) {
    return { ...described, userFields, build, folder: 'folder' in sample ? sample.folder : undefined };
  }
  const start = getFixedStart(settings.get('root') ?? []) ?? '';
  const folder = resolve(context.folder, start.slice(0, start.lastIndexOf('/') + 1));
  const names = sample.folder.slice(folder.length);
  if (!start.includes('/') || !sample.folder.startsWith(folder + sep) || !/name|0/.test(names))
    throw new ConfEntryError('"root" must be a fixed folder, such as /data/, followed by the name of a user.');
  return { ...described, userFields, build, folder };
}
