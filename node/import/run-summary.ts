/** Builds the summary of a run: whether it matched, its problems and, for a dry run, the space and time needed. */
import { join } from 'node:path';
import { describeError } from '../../protocol/runtime/errors.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import { DIRECTORY_CALLS_PER_ACCOUNT } from './accounts/account-importer.js';
import { DIRECTORY_CALLS_PER_SECOND, type ImportedUserPlan } from './accounts/user-plan.js';
import type { ImportFinding } from './context.js';
import { addDifferences, listUnacceptedDifferences } from './differences.js';
import { importRunErrors } from './errors.js';
import type { GalaxyFileSource } from './files/file-source.js';
import { type DatasetFileProbe, estimateFileImportMs } from './files/totals.js';
import { countOpenItems, type GalaxyTableMarks, listChangedTables, readTableMarks } from './old-server.js';
import type { PreparedImport } from './preparation.js';
import type { ImportReportWriter } from './report.js';
import type { GalaxyImportDeps, ImportRequest } from './request.js';
import { describeRules, type ImportSummary } from './summary.js';
import { readIfIntact } from './units.js';

/** An entry is also stored as a record and in indexes, and takes this long to write. See `npm run bench -- import`. */
const STORED_BYTES_PER_ENTRY_BYTE = 3;
const MS_PER_ENTRY = 0.25;

/** A run that has processed all users. */
interface CompletedImportRun
  extends PreparedImport,
    Pick<ImportSummary, 'isDryRun' | 'setup' | 'rights' | 'units' | 'amounts' | 'totals'> {
  request: ImportRequest;
  plan: ImportedUserPlan;
  marks: GalaxyTableMarks;
  folder: string;
  report: ImportReportWriter;
  startedAt: number;
  files: GalaxyFileSource;
  probe: DatasetFileProbe;
  /** The path of the mapping file to complete. */
  conflicts: string | undefined;
  differingUsers: number;
  isOpenToStrangers: boolean;
  note: (finding: ImportFinding) => void;
}

export async function summariseImportRun(deps: GalaxyImportDeps, run: CompletedImportRun): Promise<ImportSummary> {
  const { request, plan, state, settings, database, schema, marks, report, folder, open } = run;
  const { isDryRun, setup, rights, units, amounts, files, probe, conflicts } = run;
  const changed =
    request.finish && !isDryRun && !request.rehearsal
      ? listChangedTables(marks, await readTableMarks(await open(settings.databaseUrl)))
      : [];
  const elapsedMs = Math.round(deps.clock.monotonic() - run.startedAt);
  const needs = isDryRun ? await estimateImportNeeds(deps, run, elapsedMs) : undefined;
  const shared = { published: 0, byLink: 0 };
  if (!settings.requiresSignIn)
    await readIfIntact('published items', run.note, async () => Object.assign(shared, await countOpenItems(database)));
  const differences = { ...report.differences, ...(changed.length > 0 && { 'table-changed': changed.length }) };
  const { accept } = request;
  const { omissions } = report;
  const unaccepted = listUnacceptedDifferences(addDifferences(differences, omissions), accept);
  const isAccepted = request.acceptDifferences || unaccepted.length === 0;
  const withoutConsent = request.finish && !isAccepted ? listUnacceptedDifferences(omissions, accept) : [];
  const unsettled = Object.entries(report.differences).map(([kind, count]) => `${count} × ${kind}`);
  const missing = unsettled.length > 0 && `Some data ${isDryRun ? 'would be' : 'is'} missing: ${unsettled.join(', ')}.`;
  const problems = [
    isDryRun && run.isOpenToStrangers && describeError(importRunErrors('open-registration')),
    conflicts &&
      `The address or name of ${pluralise(plan.conflicts.length, 'user')} cannot be used. Decide in a copy of ${conflicts}, and give it with --mapping.`,
    needs &&
      needs.bytes > needs.freeBytes &&
      `The import may need ${formatBytes(needs.bytes - needs.freeBytes)} more than is free. See --in-place and \`galaxy-node storage add\`.`,
    !isDryRun && missing,
    changed.length > 0 &&
      `The old server was still in use during the last run (tables: ${changed.join(', ')}), so changes may be missing. Stop it first.`,
    Object.keys(accept).length > 0 && unaccepted.length > 0
      ? `There are more differences than --accept allows: ${unaccepted.join(', ')}.`
      : withoutConsent.length > 0 && `Leaving these out needs your consent: ${withoutConsent.join(', ')}.`,
  ];
  const warnings = [
    ...run.schemaWarnings,
    ...probe.warnings,
    isDryRun && missing,
    files.totals().missing > 0 &&
      'Files are read with the permissions of the user that the node runs as. If they have moved, give --path OLD=NEW.',
    state.hosts.length === 0 &&
      "galaxy.yml has no public address in galaxy_external_url or galaxy_infrastructure_url; a loopback address such as localhost, or a variable, does not count. Give the host name that users open with --host, so that the server's links are told apart from those of other servers.",
  ];
  const name = join(folder, isDryRun ? 'dry-run' : 'report');
  const { server, file, hosts, runs } = state;
  return {
    ...{ server, file, schema, hosts, run: runs, isDryRun, isInNetwork: deps.isInNetwork, isFinished: false },
    isMatched: !problems.some(Boolean),
    differences,
    omissions,
    isAccepted,
    isRehearsal: request.rehearsal,
    problems: problems.filter((text) => typeof text === 'string'),
    warnings: warnings.filter((text) => typeof text === 'string'),
    users: { imported: plan.users.size, conflicts: plan.conflicts.length, differing: run.differingUsers },
    ...{ rights, amounts, files: files.totals(), units, setup, elapsedMs, ...(needs && { needs }) },
    shared,
    totals: run.totals,
    findings: report.counts,
    rules: describeRules(report.counts),
    report: { json: `${name}.json`, text: `${name}.txt`, ...(conflicts && { conflicts }) },
  };
}

async function estimateImportNeeds(
  deps: GalaxyImportDeps,
  { plan, setup, units, files, probe }: CompletedImportRun,
  readingMs: number,
) {
  const { clock, passwords, blobs, isInNetwork } = deps;
  const totals = files.totals();
  const newUsers = [...plan.users.values()].filter(({ state }) => state.account === undefined).length;
  const before = clock.monotonic();
  await passwords.hash('a password to time');
  const userMs = Math.max(
    clock.monotonic() - before,
    isInNetwork ? (1000 * DIRECTORY_CALLS_PER_ACCOUNT) / DIRECTORY_CALLS_PER_SECOND : 0,
  );
  return {
    bytes: totals.neededBytes + setup.bytes + STORED_BYTES_PER_ENTRY_BYTE * units.entryBytes,
    freeBytes: blobs.room(),
    ms: Math.round(readingMs + newUsers * userMs + units.entries * MS_PER_ENTRY + estimateFileImportMs(totals, probe)),
  };
}
