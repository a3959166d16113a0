/** Imports a user's settings, custom builds and own tools, and counts the user's data that has no counterpart. */
import { isDeepStrictEqual } from 'node:util';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { NOTIFICATION_CATEGORIES, notificationPreferencesSchema } from '../../accounts/notifications/schemas.js';
import { isSameRoles } from '../../data/sharing/restrictions.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { assertCompiledRegexSizeWithinLimit } from '../../toolbox/parameters/pattern-limit.js';
import type { GalaxyImportContext, ImportedUser, ImportUnit, UserImportPart } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { readText, readUserJson, readUuid } from './document-rows.js';
import { createRowReporter, tryBuildDrafts } from './document-rules.js';
import { readGenomeBuildUnit } from './genome-builds.js';
import { getTime, groupRows, listNumbers, splitIntoPages } from './row-values.js';

/** The preferences that have a counterpart, each with the function that converts its text. */
const PREFERENCES = new Map<string, (text: string) => JsonObject[string]>([
  ['theme', (text) => text],
  ['favorites', (text) => JSON.stringify(readUserJson(text))],
  ['notifications', readNotificationPreferences],
]);
const BUILDS_PREFERENCE = 'dbkeys';

export const TABLES_WITHOUT_COUNTERPART = [
  'history_rating_association',
  'history_dataset_association_rating_association',
  'history_dataset_collection_rating_association',
  'stored_workflow_rating_association',
  'page_rating_association',
  'visualization_rating_association',
  'user_notification_association',
  'user_address',
  'tool_tag_association',
  'user_file_source',
  'user_object_store',
  'user_credentials',
  'cloudauthz',
  'chat_exchange',
];
const TOOLS_PER_UNIT = 50;

export const importPreferences: UserImportPart = async function* (context, user) {
  const rows = await context.database.select('user_preference', { user_id: user.row.id });
  yield await readSettingsUnit(context, user, rows);
  yield await readGenomeBuildUnit(
    context,
    user,
    rows.findLast(({ name }) => name === BUILDS_PREFERENCE),
  );
  yield* readUserToolUnits(context, user);
};

async function readSettingsUnit(
  context: GalaxyImportContext,
  user: ImportedUser,
  rows: readonly GalaxyRow[],
): Promise<ImportUnit> {
  const id = user.account;
  const permissions = await context.database.select('default_user_permissions', { user_id: user.row.id });
  const withAction = groupRows(permissions, 'action');
  const access = await context.roles.translate(listNumbers(withAction('access'), 'role_id'), id);
  const managers = await context.roles.translate(listNumbers(withAction('manage permissions'), 'role_id'), id);
  const history = await readCurrentHistory(context, user);
  const leftOut = await countRowsWithoutCounterpart(context, user);
  // The values of the other preferences may be secrets, so not even a digest of them is stored.
  const preferences = rows
    .filter(({ name, value }) => value && name !== BUILDS_PREFERENCE)
    .map(({ id: row, name, value }) => ({
      row,
      name: String(name),
      text: PREFERENCES.has(String(name)) ? String(value) : '',
    }));
  return {
    key: `preferences/${user.row.id}`,
    source: { preferences, access: access.ids, managers: managers.ids, history, leftOut },
    async build(view, report) {
      const reportUser = createRowReporter(report, 'galaxy_user', user.row.id);
      for (const [table, count] of leftOut) reportUser('user-data-left-out', `${table}: ${count}`);
      if (managers.ids.some((role) => role !== id)) reportUser('preference-left-out', 'default managers of datasets');
      const before = view.get('account', id);
      const update = (name: string, value: JsonObject[string]) =>
        createDraftEntry('account.updated', { id, preferences: { [name]: value } });
      const removed = [...PREFERENCES.keys()].filter(
        (name) => !user.isMerged && before?.preferences[name] != null && !preferences.some((one) => one.name === name),
      );
      const stated = preferences.flatMap(({ row, name, text }) => {
        const reportRow = createRowReporter(report, 'user_preference', row);
        const convert = PREFERENCES.get(name);
        if (convert === undefined) reportRow('preference-left-out', name);
        const onDamage = (reason: string) => reportRow('document-damaged', `${name}: ${reason}`);
        const drafts = (convert && tryBuildDrafts(() => [update(name, convert(text))], onDamage)) ?? [];
        const own = user.isMerged ? before?.preferences[name] : undefined;
        if (own == null || drafts.length === 0) return drafts;
        if (!isDeepStrictEqual(drafts, [update(name, own)])) reportRow('preference-kept', name);
        return [];
      });
      const ownAccess = before?.newAccess ?? [];
      const keepsAccess = user.isMerged && ownAccess.length > 0;
      if (keepsAccess && !isSameRoles(ownAccess, access.ids)) reportUser('preference-kept', 'default access roles');
      const fields = {
        ...(!keepsAccess && access.ids.length + ownAccess.length > 0 && { newAccess: access.ids }),
        ...(history !== undefined && !user.isMerged && { currentHistory: context.idOf('history', history) }),
      };
      return [
        ...access.drafts,
        ...(Object.keys(fields).length > 0 ? [createDraftEntry('account.updated', { id, ...fields })] : []),
        ...removed.map((name) => update(name, null)),
        ...stated,
      ];
    },
  };
}

/** @throws SyntaxError */
function readNotificationPreferences(text: string): JsonObject {
  const given = readUserJson(text);
  const parsed = notificationPreferencesSchema.safeParse(isObject(given) ? given.preferences : undefined);
  if (!parsed.success) throw new SyntaxError('the notification preferences are malformed');
  return Object.fromEntries(
    NOTIFICATION_CATEGORIES.flatMap((category) => (parsed.data[category] ? [[category, parsed.data[category]]] : [])),
  );
}

/** Returns the history that was open in the user's last session. */
async function readCurrentHistory({ database }: GalaxyImportContext, user: ImportedUser): Promise<number | undefined> {
  if (!database.has('galaxy_session', 'current_history_id')) return undefined;
  const [history] = await database.query(
    `SELECT h.id FROM galaxy_session s JOIN history h ON h.id = s.current_history_id AND h.user_id = s.user_id
     WHERE s.user_id = ? AND h.deleted IS NOT TRUE ORDER BY s.update_time DESC, s.id DESC LIMIT 1`,
    [user.row.id],
  );
  return history?.id;
}

async function countRowsWithoutCounterpart(
  { database }: GalaxyImportContext,
  { row }: ImportedUser,
): Promise<[table: string, count: number][]> {
  const tables = TABLES_WITHOUT_COUNTERPART.filter((table) => database.has(table, 'user_id'));
  const sql = tables.map((table, index) => `SELECT ${index} AS id, COUNT(*) AS total FROM ${table} WHERE user_id = ?`);
  const parameters = tables.map(() => row.id);
  const totals = tables.length === 0 ? [] : await database.query(`${sql.join(' UNION ALL ')} ORDER BY 1`, parameters);
  const counts = totals.map(({ id, total }): [string, number] => [String(tables[id]), Number(total)]);
  counts.push(['form_values', row.form_values_id ? 1 : 0]);
  return counts.filter(([, count]) => count > 0);
}

/** Galaxy has had user-defined tools since 25.0. Workflow steps name them by UUID, which they keep. */
async function* readUserToolUnits(context: GalaxyImportContext, user: ImportedUser): AsyncIterable<ImportUnit> {
  const { database } = context;
  const owned = await database.select('user_dynamic_tool_association', { user_id: user.row.id });
  for (const links of splitIntoPages(owned, TOOLS_PER_UNIT)) {
    const tools = await database.select('dynamic_tool', { id: listNumbers(links, 'dynamic_tool_id') });
    const buildTool = (tool: GalaxyRow): DraftLogEntry[] => {
      const link = links.find(({ dynamic_tool_id: id }) => id === tool.id);
      const representation = readUserJson(tool.value);
      const uuid = readUuid(tool.uuid);
      if (!isObject(representation) || representation.class !== 'GalaxyUserTool')
        throw new RangeError(`its format is ${readText(tool.tool_format)}, not GalaxyUserTool`);
      assertCompiledRegexSizeWithinLimit(representation, 'The tool');
      const id = deriveEntityId(context.idOf('galaxy_user', user.row.id), 'dynamic_tool', tool.id);
      const flags = { active: tool.active !== false && link?.active !== false, hidden: Boolean(link?.hidden) };
      const payload = { id, createdAt: getTime(tool.create_time), representation, ...flags, ...(uuid && { uuid }) };
      return [createDraftEntry('user_tool.created', payload)];
    };
    yield {
      key: `user-tools/${links[0]?.id}`,
      source: { links, tools },
      build: async (_view, report) =>
        tools.flatMap((tool) => {
          const reportRow = createRowReporter(report, 'dynamic_tool', tool.id);
          const onDamage = (reason: string) => reportRow('document-damaged', reason);
          return tryBuildDrafts(() => buildTool(tool), onDamage) ?? [];
        }),
    };
  }
}
