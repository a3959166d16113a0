/** Decides under which ids a server is imported, and warns about settings that would break its links. */
import { isUsablePrefix } from '../../protocol/wire/imported-prefixes.js';
import { readImportedUserStates } from './accounts/user-state.js';
import type { GalaxyImportContext } from './context.js';
import { importRunErrors } from './errors.js';
import { type GalaxyServerIds, identifyGalaxyServer } from './old-server.js';
import type { GalaxyImportDeps } from './request.js';
import { listImportStates } from './state.js';

const NAMED_ACCOUNTS_MAX = 5;

/**
 * Identifies the server. With another `id_secret`, it counts as a new one once the earlier import is finished and erased.
 * That is how a member of a network starts again, since it cannot go back to a backup.
 * @throws `import/no-users`, `import/other-secret`, `import/not-erased`
 */
export async function identifyImport(
  { store, log, isErased }: Pick<GalaxyImportDeps, 'store' | 'log' | 'isErased'>,
  { database, settings }: Pick<GalaxyImportContext, 'database' | 'settings'>,
): Promise<GalaxyServerIds & { idCheck: string; firstServer?: string }> {
  const first = await identifyGalaxyServer(database, settings);
  const again = await identifyGalaxyServer(database, settings, { isStartedAgain: true });
  const states = await listImportStates(store);
  const earlier = states.filter(({ server, firstServer = server }) => firstServer === first.server);
  if (earlier.some(({ server }) => server === again.server)) return again;
  if (earlier.length === 0 || earlier.some(({ idCheck }) => idCheck === first.idCheck)) return first;
  const left: string[] = [];
  for (const { server, stage, libraryAccount } of earlier) {
    if (stage !== 'finished') throw importRunErrors('other-secret', { file: settings.file });
    if (!isErased(libraryAccount) && (await log.view(libraryAccount)).get('account', libraryAccount))
      left.push(libraryAccount);
    for (const { account, isMerged } of (await readImportedUserStates(store, server)).values())
      if (account !== undefined && !isMerged && !isErased(account)) left.push(account);
  }
  if (left.length === 0) return { ...again, firstServer: first.server };
  throw importRunErrors('not-erased', { count: left.length, accounts: left.slice(0, NAMED_ACCOUNTS_MAX).join(', ') });
}

export async function listAddressWarnings({
  settings,
  database,
  encodeId,
}: Pick<GalaxyImportContext, 'settings' | 'database' | 'encodeId'>): Promise<string[]> {
  const { written, hosts, prefixes = [] } = settings;
  const warnings = prefixes
    .filter((prefix) => !isUsablePrefix(prefix))
    .map(
      (prefix) =>
        `Addresses below ${prefix} will not work, because the node uses that path itself or it has unusual characters. Let the reverse proxy of the old host name remove it.`,
    );
  if (written.id_secret != null) return warnings;
  const [history] = await database.query('SELECT id FROM history ORDER BY id LIMIT 1');
  const [user] = await database.query('SELECT id FROM galaxy_user ORDER BY id LIMIT 1');
  const path = history ? `histories/${encodeId(history.id)}` : `users/${encodeId(user?.id ?? 1)}`;
  const link = `https://${hosts[0] ?? 'OLD-SERVER'}${prefixes[0] ?? ''}/api/${path}`;
  return [
    `galaxy.yml has no id_secret, so Galaxy's default is used. Open ${link} on the old server as an administrator. If it rejects the id, no old id would work here: import a copy of galaxy.yml that has the secret, which may be in GALAXY_CONFIG_ID_SECRET or GALAXY_CONFIG_OVERRIDE_ID_SECRET. After the first run, it can be changed only by starting again.`,
    ...warnings,
  ];
}
