/** Copies the file sources, with the library import folders among them, and adopts the users' FTP folders in place. */
import { join } from 'node:path';
import { stringify } from 'yaml';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { ConfEntry } from '../../data/file-sources/configured/conf-entry.js';
import { loadFileSourceConf, parseConfEntries } from '../../data/file-sources/configured/conf-file.js';
import { formatConfigProblem } from '../../formats/config-problems.js';
import { isMapping } from '../../jobs/routing/source.js';
import type { GalaxyServerSettings } from '../source/server.js';
import { isTrue } from '../source/server-settings.js';
import { planFile, planOption, readOption, type SetupChange } from './changes.js';
import { isWritten, mayExist, readConfigText, readEachFile, resolveServerPath } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

const SETTING = 'file_sources_config_file';
const FOLDER_TYPES = ['posix', 'gxftp', 'gximport', 'gxuserimport'];
const FOLDER_SETTING = /\$\{?config\.(ftp_upload_dir|(?:user_)?library_import_dir)\b\}?/g;
const STOCK_ROOTS = [
  { type: 'gximport', setting: 'library_import_dir', below: '' },
  { type: 'gxuserimport', setting: 'user_library_import_dir', below: '/$user.email' },
];

export async function planFileSources(context: GalaxySetupContext): Promise<void> {
  const { settings, dataFolder, config } = context;
  const userFolder = findUserFolder(context);
  const options: SetupChange[] = [];
  if (userFolder !== null) {
    options.push(planOption(config, 'uploads.userFolder', userFolder));
    const site = settings.written.ftp_upload_site;
    if (site) context.propose(planOption(config, 'uploads.userFolderSite', String(site).slice(0, 255)));
  }
  // A closed server's sources must not open to the accounts that this node hosts for other institutions.
  const audience = allowsRegistration(settings) ? {} : { own_users_only: true };
  const old = addStockRoots(settings, await readOldEntries(context));
  const entries = old.map((entry) => ({ ...relocateEntry(settings, entry), ...audience }));
  const path = join('imported-setup', `${context.label}-file_sources_conf.yml`);
  const [file, text] = [join(dataFolder, path), stringify(entries, { lineWidth: 0 })];
  const checked = { file, userFolder, takenIds: [], ownPaths: [dataFolder], areNamesClaimable: false };
  try {
    // Also without entries, because an unusable folder for users would keep the node from starting.
    const { problems } = await loadFileSourceConf({ ...checked, environment: process.env }, text);
    for (const problem of problems) context.report('source-ignored', SETTING, formatConfigProblem(problem));
  } catch (error) {
    context.report('setup-unreadable', SETTING, describeError(error));
    return;
  }
  if (entries.length > 0) {
    // Sources may contain passwords.
    const change = await planFile(dataFolder, path, text, 0o600);
    const isInUse = readOption(config, 'uploads.fileSourcesConf') === file;
    context.propose({ ...change, apply: () => change.apply().then(() => isInUse) });
    options.push(planOption(config, 'uploads.fileSourcesConf', file));
  }
  proposeSourceOptions(context, SETTING, options);
}

/** Proposes options that give every user access to files, unless more people can register here than at the old server. */
export function proposeSourceOptions(context: GalaxySetupContext, setting: string, options: SetupChange[]): void {
  const { settings, config } = context;
  const admitsMore = !allowsRegistration(settings) && readOption(config, 'allowRegistration') !== false;
  for (const option of options) {
    if (!admitsMore || option.current === option.wanted) context.propose(option);
    else context.report('source-withheld', setting, option.remedy ?? option.key);
  }
}

function allowsRegistration({ written }: GalaxyServerSettings): boolean {
  const { allow_user_creation: mayRegister = true, allow_local_account_creation: isAllowed = mayRegister } = written;
  // Behind a proxy that signs users in, Galaxy has no sign-up form.
  return isTrue(isAllowed) && !isTrue(written.use_remote_user);
}

/** Galaxy uses the sources in galaxy.yml only if their own file is missing. */
async function readOldEntries(context: GalaxySetupContext): Promise<ConfEntry[]> {
  const { settings } = context;
  const inline = settings.written.file_sources;
  if (Array.isArray(inline) && !settings.paths(SETTING).some(mayExist)) return inline.filter(isMapping);
  const [read = []] = await readEachFile(context, SETTING, async (file) =>
    parseConfEntries(file, await readConfigText(file)),
  );
  return read.map(({ entry }) => entry);
}

function getFolderSetting(settings: GalaxyServerSettings, name: string): string | undefined {
  const value = isWritten(settings, name) ? String(settings.written[name]) : '';
  return value === '' ? undefined : resolveServerPath(settings, value).replaceAll('$', '\\$');
}

/** Galaxy offers an import folder even if no entry names it. */
function addStockRoots(settings: GalaxyServerSettings, entries: readonly ConfEntry[]): ConfEntry[] {
  const roots = new Map<unknown, string>();
  for (const { type, setting, below } of STOCK_ROOTS) {
    const folder = getFolderSetting(settings, setting);
    if (folder !== undefined) roots.set(type, folder + below);
  }
  const implied = [...roots.keys()].filter((type) => !entries.some((entry) => entry.type === type));
  return [...implied.map((type): ConfEntry => ({ type })), ...entries].map((entry) =>
    roots.has(entry.type) ? { ...entry, root: entry.root ?? roots.get(entry.type) } : entry,
  );
}

/** Makes an entry's local paths absolute, because they started at Galaxy's root. */
function relocateEntry(settings: GalaxyServerSettings, entry: ConfEntry): ConfEntry {
  const key = FOLDER_TYPES.includes(String(entry.type)) ? 'root' : 'pkey';
  const path = entry[key];
  if (typeof path !== 'string' || path === '' || path.includes('PRIVATE KEY')) return entry;
  const filled = path.replace(FOLDER_SETTING, (whole, name: string) => getFolderSetting(settings, name) ?? whole);
  return { ...entry, [key]: filled.startsWith('$') ? filled : resolveServerPath(settings, filled) };
}

function findUserFolder({ settings, report }: GalaxySetupContext): string | null {
  const folder = getFolderSetting(settings, 'ftp_upload_dir');
  if (folder === undefined) return null;
  const {
    ftp_upload_dir_identifier: identifier,
    ftp_upload_dir_template: template,
    ftp_upload_purge: purges,
  } = settings.written;
  const name = String(identifier ?? 'email');
  if (name !== 'email' && name !== 'username') {
    report(
      'source-ignored',
      'ftp_upload_dir_identifier',
      `Users have no "${name}" of the old server here. Rename their FTP folders by address, and set uploads.userFolder.`,
    );
    return null;
  }
  if (isTrue(purges ?? true))
    report('source-ignored', 'ftp_upload_purge', "A file stays in its user's folder after it has been imported.");
  const path = String(template ?? '$ftp_upload_dir/$ftp_upload_dir_identifier').replace(
    /\$\{?ftp_upload_dir(_identifier)?\b\}?/g,
    (_, isName?: string) => (isName ? `\${user.${name}}` : folder),
  );
  if (path.includes('{user.')) return resolveServerPath(settings, path);
  report(
    'source-ignored',
    'ftp_upload_dir_template',
    'All users share this folder. Offer it as a source of the type posix.',
  );
  return null;
}
