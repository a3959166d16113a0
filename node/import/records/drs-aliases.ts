/** Yields the aliases for the DRS ids of datasets. Galaxy encrypts them under another key, so they cannot be derived. */
import { buildImportedAliasDraft } from '../../../protocol/account/kinds/imported.js';
import type { ImportUnit } from '../context.js';
import { GalaxyIdCipher } from '../source/id-cipher.js';
import type { HistoryGroup } from './history-group.js';
import { HDA } from './history-outline.js';
import { splitIntoPages } from './row-values.js';

const ALIASES_PER_UNIT = 500;

/** Covers the histories that are published or have a link, since a DRS id is for readers other than the owner. */
export function* generateDrsAliasUnits({ context, parts: { outline, key } }: HistoryGroup): Iterable<ImportUnit> {
  const accessible = new Set(outline.histories.filter(({ importable }) => importable).map(({ id }) => id));
  const rows = outline.datasets.filter(({ history }) => accessible.has(history)).map(({ row }) => row.id);
  for (const [number, page] of splitIntoPages(rows, ALIASES_PER_UNIT).entries()) {
    yield {
      key: `${key}/drs/${number}`,
      source: page,
      async build() {
        const cipher = new GalaxyIdCipher(context.settings.idSecret, 'drs');
        return page.map((row) =>
          buildImportedAliasDraft(context.server, 'drs_hda', cipher.encode(row), context.idOf(HDA, row)),
        );
      },
    };
  }
}
