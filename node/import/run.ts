/**
 * This folder moves an existing Galaxy server in (docs/design/decisions/110-importing-galaxy.md). This file is one run:
 * it plans the users, brings the setup, accounts and rights, then each user's data, and compares the result with the old
 * database. A dry run takes the same steps without writing.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { buildImportedServerDraft } from '../../protocol/account/kinds/imported.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { isSignUpOpenToAnyone } from '../accounts/admission/policy.js';
import { AccountInputRecorder, digestResults, hasSameInputs } from './account-inputs.js';
import { GalaxyAccountImporter } from './accounts/account-importer.js';
import { importLibraries } from './accounts/libraries.js';
import { checkQuotas } from './accounts/quota-check.js';
import { importRights } from './accounts/rights.js';
import { formatUserMapping } from './accounts/user-mapping.js';
import {
  type ImportedUserPlan,
  LIBRARY_ACCOUNT_ROW,
  listNewAccounts,
  planImportedUsers,
} from './accounts/user-plan.js';
import { takeCensus } from './census.js';
import { AccountComparer, type AccountComparison, COMPARED_AMOUNTS } from './compare.js';
import type { GalaxyImportContext, ImportFinding, ImportUnit, UserImportPart } from './context.js';
import { importRunErrors } from './errors.js';
import type { GalaxyFileSource } from './files/file-source.js';
import type { DatasetFileProbe } from './files/totals.js';
import { bringAccountHome, finishImport } from './finish.js';
import { forecastFirstDay } from './first-day/forecast.js';
import { assertRoomToHold, holdImportedAccounts } from './holding.js';
import { saveLinkedFolders } from './link-folders.js';
import { fetchMissed } from './missed/missed.js';
import { listAddressWarnings } from './old-addresses.js';
import { type GalaxyTableMarks, measureDatabaseAge, readTableMarks } from './old-server.js';
import { withPreparedImport } from './preparation.js';
import { ImportProgressReporter } from './progress.js';
import { reconcileDrafts } from './reconcile.js';
import { importHistories } from './records/histories.js';
import { importInvocations } from './records/invocations.js';
import { importPages } from './records/pages.js';
import { importPreferences } from './records/preferences.js';
import { importVisualizations } from './records/visualizations.js';
import { importWorkflows } from './records/workflows.js';
import { ImportReportWriter, replaceFile } from './report.js';
import type { GalaxyImportDeps, ImportProgress, ImportRequest } from './request.js';
import { bringSetup, createImportContext, type StartedImport } from './run-context.js';
import { summariseImportRun } from './run-summary.js';
import { IMPORT_REPORTS_FOLDER, saveImportState } from './state.js';
import { formatImportSummary, type ImportSummary } from './summary.js';
import { AccountUnitWriter, digestConversion, readIfIntact, type UnitTotals } from './units.js';
import type { RemovalOptions } from './vanished.js';

/** Invocations need their workflows and jobs, and preferences the current history. */
const USER_PARTS: Record<string, UserImportPart> = {
  histories: importHistories,
  workflows: importWorkflows,
  invocations: importInvocations,
  visualisations: importVisualizations,
  pages: importPages,
  preferences: importPreferences,
};
const USERS_PER_PAGE = 500;

/** A preview, the end of an interrupted finish, and a run with `--missed` have no summary. */
export type ImportResult = { text: string[]; isMatched: boolean } & Partial<ImportSummary>;

/** @throws the errors of `withPreparedImport`, `import/open-registration`, `import/conflicts`, and those that `isFatalForImport` accepts */
export function runGalaxyImport(
  deps: GalaxyImportDeps,
  request: ImportRequest,
  send: (progress: ImportProgress) => void,
  signal: AbortSignal,
): Promise<ImportResult> {
  const startedAt = deps.clock.monotonic();
  const progress = new ImportProgressReporter(deps.clock, send);
  progress.begin('opening the old server');
  return withPreparedImport(deps, request, signal, async (prepared) => {
    const { ids, state, mapping } = prepared;
    if (request.missed) return fetchMissed(deps, { ...prepared, request, progress, signal });
    if (state.stage === 'finishing') {
      if (request.mode === 'preview')
        return { text: ['The remaining accounts will become writable.'], isMatched: true };
      progress.begin('making the accounts writable');
      await finishImport(
        deps,
        { ...state, runs: state.runs - 1 },
        { signal, onProgress: (...at) => progress.update(...at) },
      );
      return { text: ['The import is finished, and the accounts are writable.'], isMatched: true, isFinished: true };
    }
    progress.begin('checking the users');
    const marks = await readTableMarks(prepared.database);
    state.newest = measureDatabaseAge(marks, request.acceptOlder ? {} : state.newest);
    const plan = await planImportedUsers(deps, { ...prepared, ...ids, signal }, mapping);
    const folder = join(deps.dataFolder, IMPORT_REPORTS_FOLDER, ids.server);
    const report = await ImportReportWriter.open(folder, plan.users.values());
    try {
      return await new GalaxyImportRun(deps, {
        ...prepared,
        request,
        plan,
        marks,
        folder,
        report,
        progress,
        startedAt,
        signal,
      }).run();
    } finally {
      await report.close();
    }
  });
}

interface RunInputs extends StartedImport {
  plan: ImportedUserPlan;
  marks: GalaxyTableMarks;
  folder: string;
  report: ImportReportWriter;
  startedAt: number;
}

interface AccountWork {
  account: string;
  user: number;
  email?: string;
  /** Without any parts, everything that earlier runs brought is withdrawn. */
  parts?: readonly (readonly [name: string, (context: GalaxyImportContext) => AsyncIterable<ImportUnit>])[];
  /** What the parts use apart from their context, as JSON. */
  source?: unknown;
  removal?: RemovalOptions;
}

class GalaxyImportRun {
  private readonly isDryRun: boolean;
  private readonly files: GalaxyFileSource;
  private readonly context: GalaxyImportContext;
  private readonly units: UnitTotals = { built: 0, skipped: 0, entries: 0, entryBytes: 0 };
  private readonly amounts: AccountComparison = {};
  private readonly digests: { conversion: string; catalogue: string };
  private differingUsers = 0;

  constructor(
    private readonly deps: GalaxyImportDeps,
    private readonly inputs: RunInputs,
  ) {
    const { request, database, plan } = inputs;
    this.isDryRun = request.mode !== 'import';
    this.digests = { conversion: digestConversion(request), catalogue: database.digestCatalogue() };
    ({ files: this.files, context: this.context } = createImportContext(deps, inputs, plan.accountOf));
  }

  async run(): Promise<ImportResult> {
    const { deps, context, isDryRun } = this;
    const { request, plan, state, progress } = this.inputs;
    if (this.isOpenToStrangers() && request.mode !== 'dry-run') throw importRunErrors('open-registration');
    const conflicts = await this.writeConflicts();
    if (conflicts !== undefined && request.mode !== 'dry-run')
      throw importRunErrors('conflicts', { users: pluralise(plan.conflicts.length, 'user'), file: conflicts });
    if (deps.isInNetwork) assertRoomToHold(deps, listNewAccounts(plan));
    const probe = await this.files.probe();
    probe.warnings.unshift(...(await listAddressWarnings(context)));
    if (request.mode === 'preview') return { text: this.describePlan(probe), isMatched: true };
    // An unusable object store must stop the run before its first change.
    await this.files.bring([]);
    if (!isDryRun) {
      await saveLinkedFolders(deps, this.inputs.linkFolders);
      await saveImportState(deps.store, state);
      await deps.institutions.append((view) =>
        reconcileDrafts(view, [buildImportedServerDraft(state.server, state.hosts, state.prefixes)], state.runs),
      );
    }
    for (const finding of plan.findings) this.note(finding);
    progress.begin('tools and settings');
    const { setup, setupPlan } = await bringSetup(deps, this.inputs, context, this.note);
    if (!isDryRun) await this.bringAccounts();
    progress.begin('roles, groups and quotas');
    const rights = await importRights(deps, context, plan, { report: this.note, isDryRun });
    await progress.beginData(
      isDryRun ? "measuring the users' data" : "importing the users' data",
      context.database,
      plan.users.size,
    );
    await this.bringData();
    progress.begin('counting the old server');
    const totals = await takeCensus(deps, context, { ...this.inputs, amounts: this.amounts });
    await readIfIntact('quotas', this.note, () => checkQuotas(deps, context, plan, { report: this.note, isDryRun }));
    if (setupPlan) {
      progress.begin('checking the first day');
      await forecastFirstDay(deps, context, { ...this.inputs, setup: setupPlan });
    }
    progress.begin('writing the report');
    const { files, units, amounts, differingUsers, note } = this;
    const results = { setup, rights, probe, conflicts, files, units, amounts, totals, differingUsers };
    const isOpenToStrangers = this.isOpenToStrangers();
    return this.conclude(
      await summariseImportRun(deps, { ...this.inputs, ...results, isDryRun, isOpenToStrangers, note }),
    );
  }

  private readonly note = (finding: ImportFinding): void => {
    const account = finding.table === 'galaxy_user' ? this.context.accountOf(finding.row) : undefined;
    this.inputs.report.add({ type: 'finding', account, ...finding });
  };

  /** What a server behind a sign-in has published is limited to this institution's users, whoever they are. */
  private isOpenToStrangers(): boolean {
    const { settings, request } = this.inputs;
    const { rules } = this.deps.accounts.admission;
    return settings.requiresSignIn && !request.acceptOpenRegistration && isSignUpOpenToAnyone(rules);
  }

  /** Returns the path of the mapping file to complete, if there are conflicts. */
  private async writeConflicts(): Promise<string | undefined> {
    const { plan, folder, request } = this.inputs;
    const path = join(folder, 'conflicts.yml');
    if (plan.conflicts.length > 0) await this.deps.reportLock.run(() => replaceFile(path, formatUserMapping(plan)));
    else if (request.mapping !== path) await rm(path, { force: true });
    return plan.conflicts.length > 0 ? path : undefined;
  }

  private describePlan({ warnings }: DatasetFileProbe): string[] {
    const { plan, marks, state, schema, request } = this.inputs;
    const [histories, datasets] = [marks.history?.rows ?? 0, marks.history_dataset_association?.rows ?? 0];
    return [
      `${state.file} (${schema}) has ${pluralise(plan.users.size, 'user')} to import, ${pluralise(histories, 'history', 'histories')} and ${pluralise(datasets, 'dataset')}.`,
      ...this.inputs.schemaWarnings.map((text) => `Warning: ${text}`),
      ...warnings.map((text) => `Warning: ${text}`),
      ...(this.deps.isInNetwork
        ? ["The coordinator gets the users' addresses, names and password hashes. --dry-run says more."]
        : []),
      request.rehearsal
        ? 'This is a rehearsal. The old server is only read, and can stay in use.'
        : request.finish
          ? 'This is the last run: the accounts become writable, and nothing more can be imported. Stop the old server first.'
          : 'The old server is only read. The accounts here are read-only until --finish.',
    ];
  }

  private async bringAccounts(): Promise<void> {
    const { deps, context } = this;
    const { plan, progress } = this.inputs;
    progress.begin('accounts', plan.users.size);
    for (const { account, state } of deps.isInNetwork ? plan.users.values() : [])
      if (state.account !== undefined) await bringAccountHome(deps, account);
    if (deps.isInNetwork) await holdImportedAccounts(deps, context.server, listNewAccounts(plan), context.signal);
    await new GalaxyAccountImporter(deps, context).importAccounts(plan, this.note, progress.addSteps);
  }

  private async bringData(): Promise<void> {
    const { context } = this;
    const { plan } = this.inputs;
    const libraryAccount = context.idOf('galaxy_user', LIBRARY_ACCOUNT_ROW);
    const libraries = async function* (recorded: GalaxyImportContext): AsyncIterable<ImportUnit> {
      for await (const { unit } of importLibraries(recorded, plan)) yield unit;
    };
    const library = { account: libraryAccount, user: LIBRARY_ACCOUNT_ROW };
    // Histories refer to library datasets, so those come first.
    if (plan.libraryAccount !== undefined)
      await this.bringAccount({ ...library, email: 'the libraries', parts: [['libraries', libraries]] });
    else if (context.run > 1 && this.deps.accounts.isHome(libraryAccount) && !this.deps.isErased(libraryAccount))
      await this.bringAccount(library);
    for await (const rows of context.database.scan('galaxy_user', {}, USERS_PER_PAGE)) {
      for (const row of rows) {
        const { account, email = '', isMerged = false } = plan.users.get(row.id) ?? {};
        if (account === undefined) continue;
        const source = { row, account, isMerged };
        const parts = Object.entries(USER_PARTS).map(
          ([name, part]) => [name, (recorded: GalaxyImportContext) => part(recorded, source)] as const,
        );
        await this.bringAccount({ account, user: row.id, email, parts, source });
      }
    }
    for (const { account, row, isMerged, isPurged } of plan.closed)
      await this.bringAccount({ account, user: row, removal: { keepsItems: isMerged || !isPurged } });
  }

  private async bringAccount(work: AccountWork): Promise<void> {
    const { account, user, email = '', parts = [] } = work;
    const { deps, context, isDryRun } = this;
    const { report, progress } = this.inputs;
    const writer = await AccountUnitWriter.open({ ...deps, onUnit: progress.addSteps }, context, {
      account,
      user,
      isDryRun,
      conversion: this.digests.conversion,
      totals: this.units,
    });
    let amounts: AccountComparison = {};
    try {
      if (!isDryRun && !deps.isErased(account)) await bringAccountHome(deps, account);
      if (parts.length > 0) amounts = await this.updateAccount(work, writer);
      else await writer.removeVanished(work.removal);
    } catch (error) {
      if (!deps.isErased(account)) throw error;
    }
    if (deps.isErased(account)) return this.note({ rule: 'user-erased', table: 'galaxy_user', row: user });
    if (parts.length > 0) report.add({ type: 'user', account, row: user, email, amounts, isDryRun });
    for (const finding of writer.findings) report.add({ type: 'finding', account, ...finding });
    await report.flush();
    if (writer.findings.some(({ isTemporary, rule }) => isTemporary || rule === 'entry-invalid'))
      this.differingUsers += 1;
    for (const name of COMPARED_AMOUNTS) {
      const [total, own] = [this.amounts[name] ?? { old: 0, here: 0, unexplained: 0 }, amounts[name]];
      for (const field of ['old', 'here', 'unexplained'] as const) total[field] += own?.[field] ?? 0;
      this.amounts[name] = total;
    }
    progress.settleUser(amounts);
  }

  /** Converts and compares an account, unless nothing that this depends on has changed since an earlier run. */
  private async updateAccount(work: AccountWork, writer: AccountUnitWriter): Promise<AccountComparison> {
    const { deps, context, isDryRun } = this;
    const { account, user, parts = [] } = work;
    const basis = digestResults(context, [this.digests, context.settings.requiresSignIn, work.source]);
    const earlier = await writer.skipAll(
      async (outcome) => !isDryRun && outcome.basis === basis && hasSameInputs(context, outcome.inputs),
    );
    if (earlier) return earlier;
    const recorder = new AccountInputRecorder(context);
    for (const [name, part] of parts) await writer.writeAll(name, recorder.follow(part(recorder.context)));
    await writer.removeVanished();
    const comparer = new AccountComparer(
      {
        log: isDryRun ? undefined : deps.log,
        blobs: deps.blobs,
        marks: this.inputs.marks,
        checksFiles: context.isFinal,
      },
      recorder.context,
      account,
      writer.findings,
    );
    const compare = async () => {
      await (user === LIBRARY_ACCOUNT_ROW ? comparer.compareLibraries() : comparer.compareUser(user));
      const inputs = comparer.hasIgnoredRows ? undefined : recorder.finish();
      return inputs && { basis, inputs, amounts: comparer.amounts };
    };
    await writer.attempt('comparison', () => writer.conclude(compare));
    return comparer.amounts;
  }

  /** Writes the report before finishing, which cannot be repeated, and again to say that it has happened. */
  private async conclude(given: ImportSummary): Promise<ImportResult> {
    const { deps, isDryRun } = this;
    const { request, report, progress, signal } = this.inputs;
    let summary = given;
    const write = () =>
      deps.reportLock.run(() =>
        report.write(isDryRun ? 'dry-run' : 'report', summary, formatImportSummary(summary, true), deps.isErased),
      );
    await write();
    if (!isDryRun) {
      const { run, isMatched } = summary;
      const state = {
        ...this.inputs.state,
        lastRun: { run, isMatched, endedAt: deps.clock.now(), report: summary.report.text },
      };
      await saveImportState(deps.store, state);
      if (request.finish && summary.isAccepted) {
        progress.begin('making the accounts writable');
        await finishImport(deps, state, { signal, onProgress: (...at) => progress.update(...at) });
        summary = { ...summary, isFinished: true };
        await write();
      }
    }
    return { ...summary, text: formatImportSummary(summary, false, report.examples) };
  }
}
