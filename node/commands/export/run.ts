/**
 * This folder implements `galaxy-node export`, which writes the institution's users' data as files that Galaxy imports.
 * This file selects the users and libraries, and writes the manifest. See docs/operate/export.md.
 */

import { join } from 'node:path';
import { getLibraryAccountNames } from '../../../protocol/account/kinds/imported.js';
import type { AccountRecord } from '../../../protocol/account/records.js';
import type { ControlCommandProgressCallback } from '../../../protocol/runtime/control.js';
import { sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { formatBytes, formatUtcDateTime, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { coalesceChunks } from '../../formats/archives/coalesce.js';
import { withholdLinks } from '../../workflows/withheld-links.js';
import { userExportErrors } from './errors.js';
import { EXPORT_MANIFEST_FILE, ExportFolder } from './folder.js';
import { type ExportContext, type ManifestLine, ManifestNames, UNCONFIRMED_WARNING } from './manifest.js';
import { exportLibrary, exportUser, reportFailure } from './owners.js';
import type { UserExportDeps, UserExportRequest, UserExportResult } from './request.js';

const PRINTED_PROBLEMS_MAX = 10;
const UNCONFIRMED = "No node confirmed that this node's copy of the account is current.";
const REFUSED = `${UNCONFIRMED} Add --include-unconfirmed to export it all the same.`;
const NO_COPY = 'This node has no copy of the account, and no other node supplied one.';
const NEVER_EXPORTED = [
  'passwords, API keys, sign-in identities, preferences and favourites',
  "jobs' command lines, metrics and credentials, and the secrets of URLs",
  'metadata values that are too large for the log, which Galaxy can detect again',
  'anonymous users, courses, the audit log, tools, reference data and settings',
];

type OwnUsers = Map<string, Pick<AccountRecord, 'email' | 'username'>>;

/** @throws the errors of `user-export` */
export async function runUserExport(
  deps: UserExportDeps,
  request: UserExportRequest,
  onProgress: ControlCommandProgressCallback,
  signal: AbortSignal,
): Promise<UserExportResult> {
  const { since, includeDeleted, includeUnconfirmed } = request;
  const startedAt = deps.clock.now();
  if (since !== undefined && since > startedAt)
    throw userExportErrors('future-date', { time: formatUtcDateTime(since) });
  const { users, problems } = await findOwnUsers(deps, signal);
  const named = [...new Set(request.users.map((login) => findUser(users, login)))].sort();
  const selection = {
    node: deps.node,
    since: since === undefined ? null : new Date(since),
    users: named,
    includeDeleted,
  };
  const folder = await ExportFolder.open(request.folder, selection, deps.reservedFolders);
  deps.hideFromJobs(folder.path);
  const libraries = await deps.listOwnLibraries();
  const names = new ManifestNames(deps.accounts, users);
  const context = { deps, libraries, request, folder, signal, names, isUnconfirmed: false };
  const counts = {
    users: 0,
    archives: 0,
    workflows: 0,
    bytes: 0,
    restrictions: 0,
    omitted: 0,
    problems: 0,
    unconfirmed: 0,
  };
  const printed: string[] = [];
  let localOnly = 0;
  let isCutOff = problems.length > 0;

  async function* generateLines(): AsyncIterable<ManifestLine> {
    yield {
      type: 'export',
      format: 1,
      ...selection,
      includeUnconfirmed,
      startedAt: new Date(startedAt),
      neverExported: NEVER_EXPORTED,
    };
    if (named.length === 0) yield* problems;
    await deps.accounts.refreshRights(undefined);
    if (deps.areRolesUnconfirmed()) {
      isCutOff = true;
      yield { type: 'problem', kind: 'role', reason: "This node's copy of the roles and groups may be outdated." };
    }
    yield* context.names.listRights();
    const people = [...users.keys()].filter((id) => users.get(id)?.email !== getLibraryAccountNames(id).email);
    yield* exportOwners(context, named.length > 0 ? named : people, onProgress);
    yield { type: 'summary', isComplete: counts.problems === 0, ...counts };
  }
  async function* serializeLines(): AsyncIterable<Uint8Array> {
    for await (const raw of generateLines()) {
      const line = withholdLinks(raw);
      const { type, file, bytes = 0 } = line;
      if (file !== undefined) {
        counts[type === 'workflow' ? 'workflows' : 'archives'] += 1;
        counts.bytes += bytes;
      }
      if (type === 'user' || type === 'restriction' || type === 'problem') counts[`${type}s`] += 1;
      if (type === 'omitted') counts.omitted += 1;
      if ((type === 'user' || type === 'library') && line.unconfirmed) counts.unconfirmed += 1;
      if (type === 'user' && line.localOnly) localOnly += 1;
      if (type === 'problem' && printed.length < PRINTED_PROBLEMS_MAX) printed.push(formatProblem(line));
      yield Buffer.from(`${JSON.stringify(line)}\n`);
    }
  }
  await folder.write(EXPORT_MANIFEST_FILE, coalesceChunks(serializeLines()));

  const manifest = join(folder.path, EXPORT_MANIFEST_FILE);
  const text = [
    `Exported ${pluralise(counts.users, 'user')}: ${pluralise(counts.archives, 'archive')} and ${pluralise(counts.workflows, 'workflow')}, ${formatBytes(counts.bytes)}.`,
    `${manifest} lists ${pluralise(counts.restrictions, 'dataset')} with roles, and ${pluralise(counts.omitted, 'item')} that cannot go back.`,
    'Galaxy imports neither sharing nor restrictions. Set them from the manifest before users sign in.',
  ];
  if (folder.reused > 0) text.push(`An earlier run had written ${folder.reused} of the files.`);
  if (localOnly > 0)
    text.push(`The folder has ${pluralise(localOnly, 'local-only account')}, so keep it within the institution.`);
  if (counts.unconfirmed > 0)
    text.push(
      `No node confirmed ${counts.unconfirmed} of the users and libraries, whose files are named unconfirmed_…. Check for later erasures and restrictions before you hand them on.`,
    );
  if (counts.problems > 0)
    text.push(
      `The export is incomplete, with ${pluralise(counts.problems, 'problem')}:`,
      ...printed,
      isCutOff || counts.unconfirmed > 0
        ? adviseWithoutNetwork(includeUnconfirmed)
        : 'Run the command again to add what is missing.',
    );
  return { manifest, isComplete: counts.problems === 0, counts, reused: folder.reused, text };
}

function adviseWithoutNetwork(includeUnconfirmed: boolean): string {
  const otherwise = includeUnconfirmed
    ? 'this is all that the node has, and your other nodes or their backups may have more'
    : 'add --include-unconfirmed';
  return `What needs the network is added only by a run that reaches it. If the network is gone, or this is a restored backup, ${otherwise}.`;
}

/** Neither serving an account nor holding its log makes it the institution's own. */
async function findOwnUsers({ accounts, userHomes, isErased }: UserExportDeps, signal: AbortSignal) {
  const problems: ManifestLine[] = [];
  let late: readonly string[] = [];
  await userHomes?.fetchAll((unconfirmed) => {
    if (unconfirmed) late = unconfirmed;
    else
      problems.push({
        type: 'problem',
        kind: 'user',
        reason: 'The coordinator did not list the users at other nodes.',
      });
  });
  const missing: string[] = [];
  for (const id of late) {
    signal.throwIfAborted();
    if (!(await userHomes?.fetch(id).catch(() => false))) missing.push(id);
  }
  const users: OwnUsers = new Map();
  for await (const { record } of accounts.homed.users(() => true)) {
    const { id, email, username, purged } = record;
    if (!purged && !isErased(id) && ((await userHomes?.isOwnUser(id)) ?? true)) users.set(id, { email, username });
  }
  for (const id of missing)
    if (!users.has(id) && !isErased(id)) problems.push({ type: 'problem', kind: 'user', id, reason: NO_COPY });
  return { users, problems };
}

function findUser(users: OwnUsers, login: string): string {
  if (users.has(login)) return login;
  for (const [id, { email, username }] of users)
    if ([email, username].some((name) => name.toLowerCase() === login.toLowerCase())) return id;
  throw userExportErrors('not-own-user', { login });
}

async function* exportOwners(
  context: ExportContext,
  accounts: readonly string[],
  onProgress: ControlCommandProgressCallback,
): AsyncIterable<ManifestLine> {
  const { deps, request, folder, names } = context;
  const libraries = request.users.length > 0 ? [] : context.libraries;
  const progress = { done: 0, total: accounts.length + libraries.length };
  const visit = async (
    kind: 'user' | 'library',
    id: string,
    owner: string,
    write: (checked: ExportContext, subfolder: string) => Promise<ManifestLine[]>,
  ) => {
    const subfolder = `${kind === 'user' ? 'users' : 'libraries'}/${id}`;
    const lines = await reportFailure(context, { kind, id }, async () => {
      await deps.audit.record({ type: 'admin', via: 'command', action: 'exported', owner, kind, id });
      // An outdated copy could lack both data and restrictions. Without the flag, a library is exported as it is.
      const isChecked = kind === 'user' || request.includeUnconfirmed;
      const isUnconfirmed = isChecked && (await deps.userHomes?.fetch(owner)) === false;
      if (isUnconfirmed && !request.includeUnconfirmed) return [{ type: 'problem', kind, id, reason: REFUSED }];
      const written = await write({ ...context, isUnconfirmed }, subfolder);
      if (isUnconfirmed)
        return [
          { type: 'problem', kind, id, reason: `${UNCONFIRMED} ${UNCONFIRMED_WARNING}` },
          ...written.map((line) => ({ ...line, unconfirmed: true })),
        ];
      // After a failure, the file of an earlier run may be the only good one.
      if (!written.some((line) => line.type === 'problem' && line.parent === undefined))
        await folder.keepOnly(
          subfolder,
          written.flatMap(({ file }) => file ?? []),
          new Set(written.filter(({ type }) => type === 'problem').map(({ parent }) => String(parent))),
        );
      return written;
    });
    progress.done += 1;
    onProgress({ ...progress });
    if (kind === 'user' && deps.isErased(id)) return [];
    return lines.map(({ type, ...rest }): ManifestLine => ({ type, owner: names.user(owner), ...rest }));
  };
  for (const id of accounts) {
    yield* await visit('user', id, id, async (checked, subfolder) => {
      await deps.accounts.refreshRights(id);
      return exportUser(checked, await deps.accounts.homed.view(id), subfolder);
    });
  }
  for (const view of libraries)
    yield* await visit('library', view.library, view.account, (checked, subfolder) =>
      exportLibrary(checked, view, subfolder),
    );
  const purged = new Set<string>();
  for await (const { record } of deps.accounts.homed.users(() => true)) if (record.purged) purged.add(record.id);
  for (const id of await folder.list('users'))
    if (deps.isErased(id) || purged.has(id)) await folder.remove(`users/${id}`);
}

function formatProblem({ owner, kind, name, id, reason }: ManifestLine): string {
  const subject = [owner, kind, name ?? id].filter(Boolean).map((text) => sanitiseForDisplay(String(text)));
  return `  ${subject.join(', ')}: ${sanitiseForDisplay(String(reason))}`;
}
