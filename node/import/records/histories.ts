/**
 * This folder turns a user's rows into log entries. This file imports histories. Small histories are read together,
 * and each large one alone. Withdrawn sharing is written first and new sharing last, so that readers see neither
 * what was added after a withdrawal nor what was deleted.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import { parseTimestampToMs } from '../../data/histories/query.js';
import type { GalaxyImportContext, ImportedUser, ImportFinding, ImportUnit, UserImportPart } from '../context.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import {
  DATASET_ACCESS_IMPORT_RULES,
  HistoryOwnerAccess,
  listRoleDrafts,
  type TranslatedRoles,
} from './dataset-access.js';
import { DATASET_IMPORT_RULES, listPermittedRoles } from './dataset-rows.js';
import { generateDrsAliasUnits } from './drs-aliases.js';
import { COLLECTION_IMPORT_RULES, generateCollectionUnits } from './history-collections.js';
import { generateDatasetUnits } from './history-datasets.js';
import { buildHistoryExports, EXPORT_IMPORT_RULES, readHistoryExports } from './history-exports.js';
import { HistoryGroup } from './history-group.js';
import { generateJobUnits, JOB_IMPORT_RULES } from './history-jobs.js';
import { readHistoryOutline } from './history-outline.js';
import { readItemOrigins } from './item-origins.js';
import { buildSharingDrafts, buildWithdrawalDrafts, readItemShares } from './item-sharing.js';
import { NOTES_IMPORT_RULES, type RowNotes, readTagsAndAnnotations } from './row-notes.js';
import { getText, getTime, groupRows, indexRows, listNumbers, splitIntoPages } from './row-values.js';

export const HISTORY_IMPORT_RULES = {
  'item-renumbered':
    "An item has no number, or that of another item, as a conversion has. It gets a number after the history's last.",
  ...EXPORT_IMPORT_RULES,
  ...NOTES_IMPORT_RULES,
  ...DATASET_IMPORT_RULES,
  ...DATASET_ACCESS_IMPORT_RULES,
  ...COLLECTION_IMPORT_RULES,
  ...JOB_IMPORT_RULES,
};

/** Galaxy never removes a history's row, so a user's blocks stay the same between runs. */
const HISTORIES_PER_BLOCK = 50;
const SMALL_HISTORY_ITEMS_MAX = 250;

interface HistoryOwner {
  user: ImportedUser;
  access: HistoryOwnerAccess;
  /** The rows of all the user's histories. */
  owned: ReadonlySet<number>;
}

export const importHistories: UserImportPart = async function* (context, user) {
  const ids = listNumbers(await context.database.select('history', { user_id: user.row.id }, ['id']), 'id');
  if (ids.length === 0) return;
  const owner = { user, access: await HistoryOwnerAccess.read(context, user), owned: new Set(ids) };
  for (const block of splitIntoPages(ids, HISTORIES_PER_BLOCK)) {
    const key = `histories/${block[0]}`;
    const histories = await context.database.snapshot(() => readHistories(context, owner, block));
    let hasChanged = false;
    for await (const unit of generateBlockUnits(context, owner, key, histories)) {
      context.signal.throwIfAborted();
      yield {
        ...unit,
        build(view, report) {
          hasChanged = true;
          return unit.build(view, report);
        },
      };
    }
    // Any change hides the old update times.
    if (!hasChanged) continue;
    const build = async (view: AccountView) => histories.flatMap((one) => buildUpdateTime(context, view, one));
    yield { key: `${key}/times`, build };
  }
};

interface GalaxyHistory {
  row: GalaxyRow;
  notes: RowNotes;
  exports: GalaxyRow[];
  updatedAt: number;
  newAccess: TranslatedRoles;
  hasOtherManagers: boolean;
}

async function readHistories(
  { database }: GalaxyImportContext,
  { user, access }: HistoryOwner,
  ids: readonly number[],
): Promise<GalaxyHistory[]> {
  const rows = await database.select('history', { id: ids });
  const notes = await readTagsAndAnnotations(database, 'history', rows, user.row.id);
  const defaultsOf = groupRows(await database.select('default_history_permissions', { history_id: ids }), 'history_id');
  const exportsOf = await readHistoryExports(database, ids);
  const audited = await readAuditedTimes(database, ids);
  const histories: GalaxyHistory[] = [];
  for (const row of rows) {
    const time = audited.get(row.id)?.update_time;
    const managers = listPermittedRoles(defaultsOf(row.id), 'manage permissions');
    histories.push({
      row,
      notes: notes[row.id] as RowNotes,
      exports: exportsOf(row.id),
      updatedAt: getTime(typeof time === 'string' ? parseTimestampToMs(time) : time, row.update_time, row.create_time),
      newAccess: await access.translate(listPermittedRoles(defaultsOf(row.id), 'access')),
      hasOtherManagers: managers.length > Number(access.hasAnyRole(managers)),
    });
  }
  return histories;
}

/** Since Galaxy 21.05, a change is recorded in `history_audit` instead of the history's row. */
async function readAuditedTimes(database: GalaxyDatabase, ids: readonly number[]): Promise<Map<number, GalaxyRow>> {
  if (!database.has('history_audit')) return new Map();
  const sql = `SELECT history_id AS id, MAX(update_time) AS update_time FROM history_audit
    WHERE history_id IN (${ids.map(() => '?').join()}) GROUP BY history_id`;
  return indexRows(await database.query(sql, ids));
}

async function* generateBlockUnits(
  context: GalaxyImportContext,
  { user, access, owned }: HistoryOwner,
  blockKey: string,
  histories: readonly GalaxyHistory[],
): AsyncIterable<ImportUnit> {
  const { database, idOf } = context;
  const rows = histories.map(({ row }) => row);
  const shares = await readItemShares(database, 'history', rows);
  const recipients = Object.values(shares).flat().map(context.accountOf);
  yield {
    key: blockKey,
    source: [histories, shares, recipients],
    build: async (view, report) => [
      ...rows.flatMap((row) => buildWithdrawalDrafts(context, view, 'history', row, shares)),
      ...listRoleDrafts(histories.map(({ newAccess }) => newAccess)),
      ...histories.flatMap((history) => buildHistory(context, view, history, report)),
    ],
  };
  const isLarge = (row: GalaxyRow) => Number(row.hid_counter) > SMALL_HISTORY_ITEMS_MAX;
  const groups = [
    { key: `${blockKey}/small`, members: rows.filter((row) => !isLarge(row)) },
    ...rows.filter(isLarge).map((row) => ({ key: `history/${row.id}`, members: [row] })),
  ];
  const nextHids: Record<number, number> = {};
  for (const { key, members } of groups.filter(({ members }) => members.length > 0)) {
    try {
      const group = await database.snapshot(async () => {
        const outline = await readHistoryOutline(context, members, owned);
        const origins = await readItemOrigins(database, outline, owned, access);
        return new HistoryGroup(context, { key, user, access, outline, origins, shares });
      });
      yield* generateDatasetUnits(group);
      yield* generateDrsAliasUnits(group);
      yield* generateCollectionUnits(group);
      yield* generateJobUnits(group);
      Object.assign(nextHids, Object.fromEntries(group.parts.outline.nextHids));
    } catch (error) {
      // The run reports a unit that fails. The other histories still arrive, and shares are still withdrawn.
      yield { key: `${key}/failure`, build: () => Promise.reject(error) };
    }
  }
  yield {
    key: `${blockKey}/sharing`,
    // An update time is written as at most the start of the run, so the next run corrects a later one.
    source: [
      rows,
      nextHids,
      shares,
      recipients,
      context.settings.requiresSignIn,
      histories.some(({ updatedAt }) => updatedAt > context.now) && context.run,
    ],
    isRestoring: true,
    build: async (view, report) =>
      rows.flatMap((row) => {
        const id = idOf('history', row.id);
        return [
          createDraftEntry('history.updated', { id, nextHid: nextHids[row.id] }),
          ...(row.purged ? [createDraftEntry('history.purged', { id })] : []),
          ...buildSharingDrafts(context, view, 'history', row, shares, report),
        ];
      }),
  };
}

function buildHistory(
  { idOf, node }: GalaxyImportContext,
  view: AccountView,
  { row, notes, exports, newAccess, hasOtherManagers }: GalaxyHistory,
  report: (finding: ImportFinding) => void,
): DraftLogEntry[] {
  const id = idOf('history', row.id);
  const before = view.get('history', id);
  const genomeBuild = clipText(getText(row.genome_build) ?? '', 255);
  notes.findings.forEach(report);
  if (newAccess.isNarrowed || hasOtherManagers) report({ rule: 'permissions-narrowed', table: 'history', row: row.id });
  const { drafts, archiveExport } = buildHistoryExports({ idOf, node }, row, exports, report);
  const created = createDraftEntry('history.created', {
    id,
    createdAt: getTime(row.create_time, row.update_time),
    name: clipText(getText(row.name) || 'Unnamed history', 1024),
    annotation: notes.annotation,
    tags: notes.tags,
    deleted: Boolean(row.deleted || row.purged),
    archived: Boolean(row.archived),
    ...((archiveExport ?? before?.archiveExport) && { archiveExport }),
    ...((genomeBuild !== '' || before?.genomeBuild) && { genomeBuild }),
    // Even an empty default would mark new datasets as opened on purpose.
    ...((newAccess.ids.length > 0 || before?.newAccess) && { newAccess: newAccess.ids }),
  });
  return [...drafts, created];
}

function buildUpdateTime({ idOf, now }: GalaxyImportContext, view: AccountView, history: GalaxyHistory) {
  const id = idOf('history', history.row.id);
  const time = Math.min(now, history.updatedAt);
  const record = view.get('history', id);
  if (record === undefined || view.importedUpdateTime?.(id) === time) return [];
  const count = (record.importedUpdate?.count ?? 0) + 1;
  return [createDraftEntry('history.updated', { id, importedUpdate: { time, count } })];
}
