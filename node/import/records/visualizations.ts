/**
 * Imports a user's saved visualisations with all their revisions. A shared one opens the owner's unrestricted datasets
 * in its settings, as it did in Galaxy.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { VISUALIZATION_CONFIG_BYTES_MAX } from '../../data/visualizations/saved.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { UserImportPart } from '../context.js';
import { translateVisualizationConfig } from './document-ids.js';
import { readText, readUserJson } from './document-rows.js';
import { importRevisedItems } from './revised-items.js';
import { getTime } from './row-values.js';

export const importVisualizations: UserImportPart = (context, user) =>
  importRevisedItems(context, user, {
    kind: 'visualization',
    table: 'visualization',
    revisionTable: 'visualization_revision',
    currentColumn: 'latest_revision_id',
    readDetails: async (rows) => rows.map(() => null),
    buildRecord: (row, common) =>
      createDraftEntry('visualization.created', {
        ...common,
        type: readText(row.type) ?? '',
        title: readText(row.title) ?? 'Unnamed visualization',
        genomeBuild: readText(row.dbkey) ?? null,
      }),
    prepareRevisions:
      async () =>
      (row, { id, item }, report) => {
        const translated = translateVisualizationConfig(context, readUserJson(row.config)) ?? {};
        if (!isObject(translated)) throw new RangeError('the settings are not a JSON object');
        let config: JsonObject = translated;
        if (Buffer.byteLength(JSON.stringify(config)) > VISUALIZATION_CONFIG_BYTES_MAX) {
          report('visualization-too-large');
          config = config.dataset_id === undefined ? {} : { dataset_id: config.dataset_id };
        }
        const revision = { id, visualization: item, createdAt: getTime(row.create_time), config };
        const names = { title: readText(row.title) ?? '', genomeBuild: readText(row.dbkey) ?? null };
        return [createDraftEntry('visualization.revised', { ...revision, ...names })];
      },
  });
