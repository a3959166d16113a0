/** Brings over how a history, workflow, page or visualisation is shared: with users, by link, or published. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { deriveSubstituteSlug } from '../../../protocol/account/imported-ids.js';
import { buildLimitedShareDraft } from '../../../protocol/account/kinds/imported.js';
import type { AccountView, ShareableItemKind, SharingFields } from '../../../protocol/account/records.js';
import { listItemsWithSlug, SLUG_CHARS_MAX } from '../../data/sharing/slugs.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';

export const SHARING_IMPORT_RULES = {
  'share-recipient-missing': 'An item was shared with a user who is not imported. That share is left out.',
  'published-without-access':
    'An item was marked as published but not as accessible, so other users could not open it. It is not published.',
  'slug-replaced':
    'The last part of a link is too long, or another item of the account uses it. It gets a suffix, and the old link still opens the item.',
};

const TABLES = {
  history: { items: 'history', shares: 'history_user_share_association', column: 'history_id' },
  workflow: { items: 'stored_workflow', shares: 'stored_workflow_user_share_connection', column: 'stored_workflow_id' },
  page: { items: 'page', shares: 'page_user_share_association', column: 'page_id' },
  visualization: { items: 'visualization', shares: 'visualization_user_share_association', column: 'visualization_id' },
} as const;

const RECIPIENTS_PER_ENTRY_MAX = 1000;

/** The `galaxy_user` rows with whom items are shared, by the item's row. It is JSON, for the `source` of a unit. */
export type ItemShares = Readonly<Record<number, readonly number[]>>;

type SharingContext = Pick<GalaxyImportContext, 'server' | 'idOf' | 'accountOf'> & {
  settings: Pick<GalaxyImportContext['settings'], 'requiresSignIn'>;
};
type ReportRule = (rule: keyof typeof SHARING_IMPORT_RULES, detail?: string) => void;

export async function readItemShares(
  database: Pick<GalaxyDatabase, 'select'>,
  kind: ShareableItemKind,
  rows: readonly Pick<GalaxyRow, 'id'>[],
): Promise<ItemShares> {
  const { shares: table, column } = TABLES[kind];
  const shares: Record<number, number[]> = {};
  for (const share of await database.select(table, { [column]: rows.map(({ id }) => id) })) {
    if (typeof share.user_id !== 'number') continue;
    const item = Number(share[column]);
    shares[item] ??= [];
    shares[item].push(share.user_id);
  }
  return shares;
}

/**
 * Builds the entries that bring an item's sharing from its state in `view` to that of `row`, withdrawals included.
 * Append them after the item's content. The item's own entries must not state `published`, `importable` or `slug`.
 */
export function buildSharingDrafts(
  context: SharingContext,
  view: AccountView,
  kind: ShareableItemKind,
  row: GalaxyRow,
  shares: ItemShares,
  report?: (finding: ImportFinding) => void,
): DraftLogEntry[] {
  const table = TABLES[kind].items;
  const id = context.idOf(table, row.id);
  const before: SharingFields = view.get(kind, id) ?? { sharedWith: {} };
  const reportRule: ReportRule = (rule, detail) => report?.({ rule, table, row: row.id, ...(detail && { detail }) });
  if (row.published && !row.importable) reportRule('published-without-access');
  const slug = chooseSlug(context.server, view, kind, id, row);
  if (slug !== null && slug !== row.slug) reportRule('slug-replaced', slug);
  const recipients = new Set<string>();
  for (const user of shares[row.id] ?? []) {
    const account = context.accountOf(user);
    if (account === undefined) reportRule('share-recipient-missing', `user ${user}`);
    else if (account !== view.account) recipients.add(account);
  }
  const importable = Boolean(row.importable);
  const audience = importable && context.settings.requiresSignIn ? context.server : null;
  return [
    ...(slug === (before.slug ?? null) ? [] : [{ type: `${kind}.updated`, payload: { id, slug } }]),
    ...buildFlagDrafts(kind, id, before, { importable, published: importable && Boolean(row.published), audience }),
    ...buildRecipientDrafts(kind, id, before, recipients),
  ];
}

/** Builds the entries that withdraw what Galaxy no longer shares, and grant nothing. Append them before any content. */
export function buildWithdrawalDrafts(
  context: SharingContext,
  view: AccountView,
  kind: ShareableItemKind,
  row: GalaxyRow,
  shares: ItemShares,
): DraftLogEntry[] {
  const before = view.get(kind, context.idOf(TABLES[kind].items, row.id));
  if (before === undefined) return [];
  const flags = {
    importable: Boolean(row.importable && before.importable),
    published: Boolean(row.published && before.published),
  };
  const kept = (shares[row.id] ?? []).filter((user) => Object.hasOwn(before.sharedWith, context.accountOf(user) ?? ''));
  return buildSharingDrafts(context, view, kind, { ...row, ...flags, slug: before.slug ?? null }, { [row.id]: kept });
}

function chooseSlug(server: string, view: AccountView, kind: ShareableItemKind, id: string, row: GalaxyRow) {
  const { slug } = row;
  if (typeof slug !== 'string' || slug === '') return null;
  const substitute = deriveSubstituteSlug(server, slug);
  if (slug.length > SLUG_CHARS_MAX) return substitute;
  // Galaxy keeps slugs unique only among accessible items, so only another link can be confused with this one.
  const isTaken = listItemsWithSlug(view, kind, slug).some((other) => other.id !== id && other.importable);
  const current = view.get(kind, id)?.slug;
  return current === substitute || (isTaken && row.importable && !row.deleted && current !== slug) ? substitute : slug;
}

function buildFlagDrafts(
  kind: ShareableItemKind,
  id: string,
  before: SharingFields,
  { audience, ...flags }: { published: boolean; importable: boolean; audience: string | null },
): DraftLogEntry[] {
  const update = (fields: object) => ({ type: `${kind}.updated`, payload: { id, ...fields } });
  const isSameAudience = audience === (before.audience ?? null);
  // Older versions ignore the limit, so what an ordinary entry has opened is closed before the audience changes.
  const isReset = !isSameAudience && Boolean(before.published || before.importable);
  const drafts: DraftLogEntry[] = isReset ? [update({ published: false, importable: false })] : [];
  // Repeating a flag would restart the sharing, and hide what was deleted in the meantime.
  const changed = (['published', 'importable'] as const).filter((flag) => flags[flag] !== (!isReset && !!before[flag]));
  const fields = Object.fromEntries(changed.map((flag) => [flag, flags[flag]]));
  if (audience === null && !isSameAudience) drafts.push(buildLimitedShareDraft(kind, id, { audience }));
  if (changed.length === 0) return drafts;
  return [...drafts, audience === null ? update(fields) : buildLimitedShareDraft(kind, id, { audience, ...fields })];
}

function buildRecipientDrafts(
  kind: ShareableItemKind,
  id: string,
  { sharedWith }: SharingFields,
  recipients: ReadonlySet<string>,
): DraftLogEntry[] {
  const changes = [
    ...Object.keys(sharedWith).flatMap((account) => (recipients.has(account) ? [] : [[account, null]])),
    ...[...recipients].flatMap((account) => (Object.hasOwn(sharedWith, account) ? [] : [[account, account]])),
  ];
  const drafts: DraftLogEntry[] = [];
  for (let start = 0; start < changes.length; start += RECIPIENTS_PER_ENTRY_MAX) {
    const part = Object.fromEntries(changes.slice(start, start + RECIPIENTS_PER_ENTRY_MAX));
    drafts.push({ type: `${kind}.shared`, payload: { id, with: part } });
  }
  return drafts;
}
