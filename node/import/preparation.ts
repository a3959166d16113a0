/** Opens the old server, and rejects a run that must not start. Changes nothing but its scratch folder. */
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { isUsablePrefix } from '../../protocol/wire/imported-prefixes.js';
import { readUserMapping, type UserMapping } from './accounts/user-mapping.js';
import { LIBRARY_ACCOUNT_ROW } from './accounts/user-plan.js';
import { assertKnownKinds } from './differences.js';
import { importRunErrors } from './errors.js';
import type { LinkFolders } from './files/found-file.js';
import { resolveLinkFolders } from './link-folders.js';
import { identifyImport } from './old-addresses.js';
import { assertPermittedToRead, describeProcessUser, type GalaxyServerIds } from './old-server.js';
import type { GalaxyImportDeps, ImportRequest } from './request.js';
import type { GalaxyDatabase } from './source/database.js';
import { openGalaxyDatabase } from './source/open-database.js';
import { checkGalaxySchema } from './source/schema.js';
import type { GalaxyServerSettings } from './source/server.js';
import { readGalaxyServerSettings } from './source/server-settings.js';
import { IMPORT_SCRATCH_FOLDER, type ImportedServerState, listImportStates } from './state.js';

const CONNECT_WAIT_MS = 60_000;
const USERS_PER_PAGE = 1000;

export interface PreparedImport {
  settings: GalaxyServerSettings;
  environment: Record<string, string | undefined>;
  database: GalaxyDatabase;
  /** Opens a database until the run ends. With SQLite, only a new one shows the latest changes. */
  open(url: string): Promise<GalaxyDatabase>;
  schema: string;
  /** How the tables of an unknown revision differ. */
  schemaWarnings: string[];
  ids: GalaxyServerIds;
  /** The state as it is once this run has begun. It is not saved yet. */
  state: ImportedServerState;
  mapping: UserMapping;
  linkFolders: LinkFolders;
}

/** @throws the errors of `importRunErrors` and `galaxySourceErrors`, `import/bad-mapping` */
export async function withPreparedImport<T>(
  deps: GalaxyImportDeps,
  request: ImportRequest,
  signal: AbortSignal,
  work: (prepared: PreparedImport) => Promise<T>,
): Promise<T> {
  assertKnownKinds(request.accept);
  await assertRightNode(deps, request);
  await assertPermittedToRead(request.file);
  const settings = await readGalaxyServerSettings(request.file, request);
  const mapping = request.mapping === undefined ? new Map() : readUserMapping(await readAsNode(request.mapping));
  const environment = { ...process.env, ...request.environment };
  const scratch = join(deps.dataFolder, IMPORT_SCRATCH_FOLDER);
  const opened: GalaxyDatabase[] = [];
  const open = async (url: string) => {
    const database = await openGalaxyDatabase(url, { scratch, relocate: settings.relocate, environment, signal });
    opened.push(database);
    return database;
  };
  // A run that was killed has left its copy of an SQLite database.
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  try {
    const database = await open(settings.databaseUrl);
    const { name: schema, warnings: schemaWarnings } = await checkGalaxySchema(database, request);
    const { idCheck, firstServer, ...ids } = await identifyImport(deps, { database, settings });
    if (deps.isInNetwork) await assertNetworkReady(deps, signal);
    const before = (await listImportStates(deps.store)).find(({ server }) => server === ids.server);
    if (before === undefined) {
      await deps.importedServers.discover();
      if (deps.importedServers.list().some(({ id }) => id === ids.server)) throw importRunErrors('elsewhere');
    } else if (before.stage === 'finished' && !request.missed) throw importRunErrors('finished');
    else if (before.stage === 'finishing' && (!request.finish || request.mode === 'dry-run'))
      throw importRunErrors('finishing');
    if (request.missed && before?.stage !== 'finished') throw importRunErrors('not-finished');
    const state: ImportedServerState = {
      ...{ stage: 'importing', ...before, server: ids.server, file: settings.file, idCheck },
      // A name that was given once stays, so that a run without --host does not break links.
      hosts: [...new Set([...(before?.hosts ?? []), ...settings.hosts])],
      prefixes: [...new Set([...(before?.prefixes ?? []), ...(settings.prefixes ?? [])])].filter(isUsablePrefix),
      ...(firstServer && { firstServer }),
      libraryAccount: ids.idOf('galaxy_user', LIBRARY_ACCOUNT_ROW),
      runs: (before?.runs ?? 0) + 1,
      isHeld: deps.isInNetwork,
      ...(request.rehearsal && { isRehearsal: true }),
    };
    const linkFolders = await resolveLinkFolders(deps, request, settings.file);
    const isLimited = request.rehearsal && request.only.length > 0;
    const decisions = isLimited ? await skipOtherUsers(database, request.only, mapping) : mapping;
    return await work({
      settings,
      environment,
      database,
      open,
      schema,
      schemaWarnings,
      ids,
      state,
      mapping: decisions,
      linkFolders,
    });
  } finally {
    await Promise.allSettled(opened.map((database) => database.close()));
    await rm(scratch, { recursive: true, force: true });
  }
}

/** A forgotten `--data` must neither finish the real import, nor put it on a node that is meant to be deleted. */
async function assertRightNode({ config, store }: GalaxyImportDeps, request: ImportRequest): Promise<void> {
  const isSetUp = config.inForce().options.rehearsal?.value === true;
  const states = await listImportStates(store);
  if (request.rehearsal) {
    if (!isSetUp || states.some(({ isRehearsal }) => !isRehearsal)) throw importRunErrors('not-rehearsal');
    if (request.inPlace) throw importRunErrors('rehearsal-in-place');
  } else if (isSetUp || states.some(({ isRehearsal }) => isRehearsal))
    throw importRunErrors('rehearsal', { action: 'import without --rehearsal' });
}

/** @throws `import/no-such-user` */
async function skipOtherUsers(database: GalaxyDatabase, logins: readonly string[], mapping: UserMapping) {
  const wanted = new Set(logins.map((login) => login.toLowerCase()));
  const [unseen, decisions] = [new Set(wanted), new Map(mapping)];
  for await (const rows of database.scan('galaxy_user', {}, USERS_PER_PAGE, ['email', 'username'])) {
    for (const { id, email, username } of rows) {
      const names = [email, username].map((name) => String(name ?? '').toLowerCase());
      // An empty decision replaces the skip that an interrupted run has saved.
      decisions.set(id, names.some((name) => wanted.has(name)) ? (mapping.get(id) ?? {}) : { skip: true });
      for (const name of names) unseen.delete(name);
    }
  }
  const [login] = unseen;
  if (login !== undefined) throw importRunErrors('no-such-user', { login });
  return decisions;
}

function readAsNode(file: string): Promise<string> {
  return readFile(file, 'utf8').catch((error: unknown) => {
    throw importRunErrors('not-readable', { file, user: describeProcessUser(), reason: getErrorMessage(error) });
  });
}

async function assertNetworkReady({ network, clock }: GalaxyImportDeps, signal: AbortSignal): Promise<void> {
  await runWithTimeout(clock, CONNECT_WAIT_MS, signal, async (limit) => {
    await network().whenRegistered(limit);
    await raceWithAbortSignal(network().whenChecked(), limit);
  }).catch((cause: unknown) => {
    signal.throwIfAborted();
    throw importRunErrors('not-connected', { seconds: CONNECT_WAIT_MS / 1000 }, { cause });
  });
}
