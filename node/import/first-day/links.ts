/** Finds the addresses that others could open on the old server, and could not open here. */
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { indexRows, listNumbers } from '../records/row-values.js';
import type { PlannedOptions } from './planned-node.js';

type LinkFindings = AsyncIterable<ImportFinding & { user: number }>;

const ROWS_PER_PAGE = 500;
const LINK_LETTERS = { history: 'h', stored_workflow: 'w', page: 'p', visualization: 'v' };

export async function* findBrokenItemLinks(
  { database, settings, accountOf, encodeId }: GalaxyImportContext,
  options: Pick<PlannedOptions, 'sharing.visitors' | 'requireLogin'>,
): LinkFindings {
  const closing = options['sharing.visitors'] ? options.requireLogin && 'requireLogin' : 'sharing.visitors';
  const signIn = closing && !settings.requiresSignIn && `needs a sign-in, because of the option ${closing}`;
  for (const [table, letter] of Object.entries(LINK_LETTERS)) {
    for await (const page of database.scan(table, { importable: true }, ROWS_PER_PAGE, [
      'user_id',
      'slug',
      'deleted',
    ])) {
      const broken = page.filter((row) => !row.deleted && (signIn || !accountOf(Number(row.user_id))));
      const owners = indexRows(
        await database.select('galaxy_user', { id: listNumbers(broken, 'user_id') }, ['username']),
      );
      for (const { id, slug, user_id: owner } of broken) {
        const user = Number(owner);
        const name = owners.get(user)?.username;
        const link = name && slug ? `/u/${name}/${letter}/${slug}` : `The link with the id ${encodeId(id)}`;
        const detail = `${link} ${accountOf(user) ? signIn : 'leads nowhere, because its owner is not imported'}.`;
        yield { rule: 'link-broken', table, row: id, user, detail };
      }
    }
  }
}

export async function* findBrokenExportLinks({ database, encodeId }: GalaxyImportContext): LinkFindings {
  const table = 'job_export_history_archive';
  for await (const page of database.scan(table, {}, ROWS_PER_PAGE, ['history_id', 'dataset_id'])) {
    const read = async (name: string) =>
      indexRows(await database.select(name, { id: listNumbers(page, `${name}_id`) }, ['user_id', 'deleted']));
    const [histories, files] = [await read('history'), await read('dataset')];
    for (const { id, history_id: historyRow, dataset_id: fileRow } of page) {
      const [history, file] = [histories.get(Number(historyRow)), files.get(Number(fileRow))];
      if (!history || !file || history.deleted || file.deleted) continue;
      const detail = `/api/histories/${encodeId(history.id)}/exports/${encodeId(id)} leads nowhere. Its owner can export the history again.`;
      yield { rule: 'link-broken', table, row: id, user: Number(history.user_id), detail };
    }
  }
}

/** Galaxy does not record which of these addresses were passed on, so they are counted for each user. */
export async function* findPrivateLinks({ database, accountOf, encodeId }: GalaxyImportContext): LinkFindings {
  const kinds = [
    {
      table: 'history_dataset_association',
      where: `h.importable IS NOT TRUE AND i.deleted IS NOT TRUE AND NOT EXISTS
        (SELECT 1 FROM dataset_permissions p WHERE p.dataset_id = i.dataset_id AND p.action = 'access')`,
      describe: (count: number, id: string) =>
        `${pluralise(count, 'dataset')} in histories without a link, such as /datasets/${id}/display`,
    },
    {
      table: 'workflow_invocation',
      where: 'h.importable',
      describe: (count: number, id: string) =>
        `${pluralise(count, 'invocation')} in histories with a link, such as /workflows/invocations/${id}`,
    },
  ];
  for (const { table, where, describe } of kinds) {
    const totals = await database.query(`SELECT h.user_id AS id, COUNT(*) AS total, MAX(i.id) AS newest
      FROM ${table} i JOIN history h ON h.id = i.history_id
      WHERE h.deleted IS NOT TRUE AND ${where} GROUP BY h.user_id ORDER BY h.user_id`);
    for (const { id, total, newest } of totals.filter(({ id }) => accountOf(id))) {
      const detail = describe(Number(total), encodeId(Number(newest)));
      yield { rule: 'links-private', table: 'galaxy_user', row: id, user: id, detail };
    }
  }
}
