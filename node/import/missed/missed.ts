/**
 * This folder adds to a finished import what it has missed: library datasets, and tools with their data tables. It only
 * creates what the node has never had, and writes to no user's account.
 */
import { join } from 'node:path';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { describeNamedRow } from '../accounts/rules.js';
import { readImportedUserStates } from '../accounts/user-state.js';
import type { ImportFinding } from '../context.js';
import { forgetImportedFiles } from '../files/file-cache.js';
import { saveLinkedFolders } from '../link-folders.js';
import { measureDatabaseAge, readTableMarks } from '../old-server.js';
import { ImportReportWriter } from '../report.js';
import type { GalaxyImportDeps } from '../request.js';
import { bringSetup, createImportContext, type StartedImport } from '../run-context.js';
import { IMPORT_REPORTS_FOLDER } from '../state.js';
import { formatRuleCount } from '../summary.js';
import { MissedLibraryImporter } from './libraries.js';

/** @throws `import/older-database`, and the errors that `isFatalForImport` accepts */
export async function fetchMissed(deps: GalaxyImportDeps, started: StartedImport) {
  const { request, state, database, progress } = started;
  // An earlier copy of the database may lack a restriction or a deletion.
  measureDatabaseAge(await readTableMarks(database), request.acceptOlder ? {} : state.newest);
  if (request.mode === 'preview') {
    const text = `The library datasets and tools of ${state.file} that this node has never had will be added. Nothing that it has is changed, and --dry-run lists them.`;
    return { text: [text], isMatched: true };
  }
  const isDryRun = request.mode === 'dry-run';
  const { context, files } = createImportContext(deps, started, await readAccountLookup(deps, started));
  // An unusable object store must stop the run before its first change.
  await files.bring([]);
  const folder = join(deps.dataFolder, IMPORT_REPORTS_FOLDER, state.server);
  const report = await ImportReportWriter.open(folder);
  try {
    const note = (finding: ImportFinding) => report.add({ type: 'finding', ...finding });
    if (!isDryRun) await saveLinkedFolders(deps, started.linkFolders);
    progress.begin('tools');
    const { setup } = await bringSetup(deps, started, context, note);
    progress.begin('libraries');
    const added = await new MissedLibraryImporter(deps, context, {
      ...{ isDryRun, acceptsIncomplete: request.acceptDifferences, report: note },
      onDataset: ({ item: { table, row } }) =>
        report.add({ type: 'added', table, row: row.id, detail: describeNamedRow(row) }),
    }).run();
    const { counts: findings, differences, examples } = report;
    const isMatched = request.acceptDifferences || Object.keys(differences).length === 0;
    const name = isDryRun ? 'missed-dry-run' : 'missed';
    const found = Object.entries(findings).flatMap(([rule, count]) => formatRuleCount(rule, count, examples[rule]));
    const text = [
      `${isDryRun ? 'Would add' : 'Added'} ${pluralise(added.datasets, 'library dataset')}, ${pluralise(added.folders, 'folder')} and ${pluralise(added.libraries, 'library', 'libraries')}, with ${formatBytes(files.totals().bytes)} of files.`,
      `${isDryRun ? 'Would copy' : 'Copied'} ${formatBytes(setup.bytes)} of tools and data tables. The node ${isDryRun ? 'would have' : 'has'} ${pluralise(setup.counts.tools, 'tool')} of the old server, apart from any that you have removed.`,
      ...(setup.needRestart.length > 0
        ? [`A running node uses these only after a restart: ${setup.needRestart.join(', ')}.`]
        : []),
      ...(found.length > 0 ? ['', 'Findings:', ...found] : []),
      '',
      ...(isMatched ? [] : [INCOMPLETE_ADVICE]),
      `The report lists every dataset and finding: ${join(folder, name)}.txt`,
    ].map(withoutControlCharacters);
    const summary = { server: state.server, isDryRun, isMatched, added, setup, findings, differences };
    await deps.reportLock.run(() => report.write(name, summary, text, deps.isErased));
    if (!isDryRun) await forgetImportedFiles(deps.store, state.server);
    return { ...summary, text };
  } finally {
    await report.close();
  }
}

const INCOMPLETE_ADVICE =
  'Something could not be added. Solve the problems and run the command again. With --accept-differences, a dataset is added without the files that cannot be read.';

/** Returns a function that gives the account of a user whom the import has brought, and who is not erased or purged. */
async function readAccountLookup({ store, isErased }: GalaxyImportDeps, { state, database }: StartedImport) {
  const users = await readImportedUserStates(store, state.server);
  for (const { id } of await database.select('galaxy_user', { purged: true }, ['id'])) users.delete(id);
  return (user: number) => {
    const account = users.get(user)?.account;
    return account === undefined || isErased(account) ? undefined : account;
  };
}
