/** Imports a user's custom builds. Galaxy lists them in one preference, and stores their lengths as datasets. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { listCustomBuilds } from '../../data/datasets/genome-builds.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { GalaxyImportContext, ImportedUser, ImportUnit } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { DATASET_TABLE } from './document-ids.js';
import { createRowReporter, tryBuildDrafts } from './document-rules.js';
import { getTime, groupRows, listNumbers, tryReadJsonColumn } from './row-values.js';

export async function readGenomeBuildUnit(
  context: GalaxyImportContext,
  user: ImportedUser,
  preference: GalaxyRow | undefined,
): Promise<ImportUnit> {
  const { database } = context;
  const parsed = tryReadJsonColumn(preference?.value || '{}');
  const listed = Object.entries(isObject(parsed) ? parsed : {}).map(([key, one]) => ({ key, build: toObject(one) }));
  const numbers = listed.map(({ build }) => Number(build.len)).filter(Number.isInteger);
  const items = await database.select(DATASET_TABLE, { id: numbers });
  const itemOf = groupRows(items, 'id');
  const datasetOf = groupRows(await database.select('dataset', { id: listNumbers(items, 'dataset_id') }), 'id');
  const builds = listed.map(({ key, build }) => {
    const [item] = itemOf(Number(build.len));
    return { key, build, item, dataset: datasetOf(item?.dataset_id)[0] };
  });
  // A deleted build cannot be restored, so one that Galaxy has under the same key again needs another id.
  const deriveId = (key: string, createdAt: number) =>
    deriveEntityId(context.idOf('galaxy_user', user.row.id), 'genome_build', key, createdAt);
  return {
    key: `genome-builds/${user.row.id}`,
    source: { builds, isDamaged: !isObject(parsed) },
    async build(view, report) {
      const place = { table: 'user_preference', row: preference?.id ?? 0 };
      const onDamage = (reason: string) =>
        createRowReporter(report, place.table, place.row)('document-damaged', reason);
      if (!isObject(parsed)) {
        onDamage('the list of custom builds is not a JSON object');
        return [];
      }
      const ids = new Set(builds.map(({ key, item }) => deriveId(key, getTime(item?.create_time))));
      const known = listCustomBuilds(view);
      const drafts: DraftLogEntry[] = known
        .filter(({ id, key, createdAt }) => id === deriveId(key, createdAt) && !ids.has(id))
        .map(({ id }) => createDraftEntry('genome_build.deleted', { id }));
      for (const { key, build, item, dataset } of builds) {
        if (known.some((one) => one.key === key && one.id !== deriveId(key, one.createdAt))) {
          report({ rule: 'preference-kept', ...place, detail: `the custom build ${key}` });
          continue;
        }
        const isStored = dataset?.state === 'ok' && !dataset.purged;
        const [result] = isStored ? await context.files.bring([{ dataset, indexes: {} }]) : [];
        for (const finding of result?.findings ?? []) report({ ...finding, ...place });
        const file = result?.files.find(({ role }) => role === 'primary');
        if (file === undefined) {
          report({ rule: 'genome-build-unreadable', ...place, detail: key, ...(isStored && { isTemporary: true }) });
          continue;
        }
        const createdAt = getTime(item?.create_time);
        const metadata = toObject(tryReadJsonColumn(item?.metadata));
        const created = createDraftEntry('genome_build.created', {
          id: deriveId(key, createdAt),
          createdAt,
          key,
          name: String(build.name ?? key),
          lengths: { blob: file.blob, size: file.size },
          chromosomes: Number(build.count) || Number(metadata.data_lines) || 0,
          ...(Number(build.fasta) > 0 && { fasta: context.idOf(DATASET_TABLE, Number(build.fasta)) }),
        });
        drafts.push(...(tryBuildDrafts(() => [created], onDamage) ?? []));
      }
      return drafts;
    },
  };
}

function toObject(value: unknown): JsonObject {
  return isObject(value) ? value : {};
}
