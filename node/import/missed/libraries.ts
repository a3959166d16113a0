/**
 * Adds the libraries, folders and library datasets that have no record here. A record that exists is never written,
 * whatever its state, and its file is not read. Records stay in their log when they are deleted or purged, so those
 * cannot come back.
 */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { deriveImportedId } from '../../../protocol/account/imported-ids.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { findLibraryFolder, getLibraryFolderPath } from '../../data/libraries/libraries.js';
import { DataLibraryFinder } from '../../data/libraries/library-finder.js';
import { type ConvertedLibraryRows, type PlacedLibraryDataset, readLibraryRows } from '../accounts/libraries.js';
import { describeNamedRow } from '../accounts/rules.js';
import { LIBRARY_ACCOUNT_ROW } from '../accounts/user-plan.js';
import type { GalaxyImportContext, ImportFinding, ImportUnit } from '../context.js';
import { bringAccountHome } from '../finish.js';
import { buildDatasetDrafts } from '../records/dataset-rows.js';
import type { GalaxyImportDeps } from '../request.js';
import { AccountUnitWriter } from '../units.js';

export interface MissedLibraryItems {
  libraries: number;
  folders: number;
  datasets: number;
}

export interface MissedLibraryTerms {
  isDryRun: boolean;
  /** Whether a dataset is added although some of its files cannot be read. No later run could complete it. */
  acceptsIncomplete: boolean;
  report(finding: ImportFinding): void;
  /** Receives each dataset that is added. */
  onDataset(dataset: PlacedLibraryDataset): void;
}

export class MissedLibraryImporter {
  private readonly added: MissedLibraryItems = { libraries: 0, folders: 0, datasets: 0 };
  /** The parent of each library and folder that this run adds. The log lacks them in a dry run. */
  private readonly parents = new Map<unknown, unknown>();
  private readonly account: string;

  constructor(
    private readonly deps: GalaxyImportDeps,
    private readonly context: GalaxyImportContext,
    private readonly terms: MissedLibraryTerms,
  ) {
    this.account = context.idOf('galaxy_user', LIBRARY_ACCOUNT_ROW);
  }

  async run(): Promise<MissedLibraryItems> {
    const { deps, context, account } = this;
    const { isDryRun, report } = this.terms;
    if ((await context.database.query('SELECT id FROM library LIMIT 1')).length === 0) return this.added;
    if (!isDryRun && !deps.isErased(account)) await bringAccountHome(deps, account);
    const record = deps.isErased(account) ? undefined : (await deps.log.view(account)).get('account', account);
    if (record === undefined || record.deleted || record.purged) {
      report({
        rule: 'missed-place-deleted',
        table: 'library',
        row: 0,
        detail: `all libraries, of the account ${account}`,
      });
      return this.added;
    }
    const totals = { built: 0, skipped: 0, entries: 0, entryBytes: 0 };
    const target = { account, user: LIBRARY_ACCOUNT_ROW, isDryRun, conversion: '', totals };
    const writer = await AccountUnitWriter.open({ ...deps, onUnit: () => {} }, context, target);
    await writer.writeAll('libraries', this.generateUnits());
    for (const finding of writer.findings) report(finding);
    return this.added;
  }

  private async *generateUnits(): AsyncIterable<ImportUnit> {
    for await (const [key, rows] of readLibraryRows(this.context, this.account))
      yield { key, build: (view, report) => this.build(view, rows, report) };
  }

  private async build(view: AccountView, rows: ConvertedLibraryRows, report: (finding: ImportFinding) => void) {
    for (const finding of rows.findings) if (finding.rule === 'library-damaged') report(finding);
    const isOpen = this.createPlaceCheck(view);
    const containers: DraftLogEntry[] = [];
    for (const draft of rows.containers) {
      const { id, parent, library } = draft.payload;
      const kind = library === undefined ? 'library' : 'libraryFolder';
      if (view.get(kind, String(id)) !== undefined) continue;
      // The datasets in a folder that is not added are reported.
      if (kind === 'libraryFolder' && !(await isOpen(parent ?? library))) continue;
      this.parents.set(id, parent ?? library);
      this.added[kind === 'library' ? 'libraries' : 'folders'] += 1;
      containers.push(draft);
    }
    const wanted: PlacedLibraryDataset[] = [];
    for (const dataset of rows.datasets.filter((one) => this.isMissed(view, one))) {
      const { table, row } = dataset.item;
      if (await isOpen(dataset.fields.history)) wanted.push(dataset);
      else report({ rule: 'missed-place-deleted', table, row: row.id, detail: describeNamedRow(row) ?? '' });
    }
    const incomplete = new Set<number>();
    const drafts = await buildDatasetDrafts(this.context, view, wanted, (finding) => {
      if (finding.isTemporary && !this.terms.acceptsIncomplete) incomplete.add(finding.row);
      report(finding);
    });
    const complete = wanted.filter(({ item }) => !incomplete.has(item.row.id));
    const ids = new Set<unknown>(complete.map(({ fields }) => fields.id));
    this.added.datasets += complete.length;
    for (const dataset of complete) this.terms.onDataset(dataset);
    // An interrupted run may have written a dataset without its aliases.
    const aliases = rows.datasets
      .flatMap(({ fields, aliases }) => (ids.has(fields.id) || view.get('dataset', fields.id) ? aliases : []))
      .filter(({ payload }) => view.get('importedAlias', String(payload.id)) === undefined);
    const roles = rows.roles.filter(({ payload }) => view.get('role', String(payload.id)) === undefined);
    return [
      ...(containers.length + complete.length > 0 ? roles : []),
      ...containers,
      ...drafts.filter(({ payload }) => ids.has(payload.id)),
      ...aliases,
    ];
  }

  /** A version that the old server got after the switch was not missed, and would bring a deleted dataset back. */
  private isMissed(view: AccountView, { fields, entry }: PlacedLibraryDataset): boolean {
    const alias = deriveImportedId(this.context.server, 'library_dataset', this.context.encodeId(entry));
    return view.get('dataset', fields.id) === undefined && view.get('importedAlias', alias) === undefined;
  }

  /** Returns a function that says whether a library or folder exists, and neither it nor one above it is deleted. */
  private createPlaceCheck(own: AccountView): (place: unknown) => Promise<boolean> {
    const libraries = new Map<string, AccountView | undefined>();
    const isOpen = async (place: unknown): Promise<boolean> => {
      if (this.parents.has(place)) return this.parents.get(place) === undefined || isOpen(this.parents.get(place));
      const id = String(place);
      const library = own.get('libraryFolder', id)?.library ?? id;
      // A deletion at another node is in the log of the institution or of its author.
      if (!libraries.has(library))
        libraries.set(library, await new DataLibraryFinder(this.deps).open(library, this.account, 0));
      const view = libraries.get(library);
      const record = view?.get('library', library);
      if (view === undefined || record === undefined || record.deleted) return false;
      const folder = findLibraryFolder(view, id)?.folder;
      return folder === undefined || !getLibraryFolderPath(view, folder).some(({ deleted }) => deleted);
    };
    return isOpen;
  }
}
