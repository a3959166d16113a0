/**
 * Imports a user's saved visualisations with all their revisions. A shared one opens the owner's unrestricted datasets
 * in its settings, as it did in Galaxy.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { entityId } from '../../../protocol/account/kind.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { UserImportPart } from '../context.js';
import { translateVisualizationConfig } from './document-ids.js';
import { readText, readUserJson } from './document-rows.js';
import { tryBuildDrafts } from './document-rules.js';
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
        const revision = { id, visualization: item, createdAt: getTime(row.create_time) };
        const names = { title: readText(row.title) ?? '', genomeBuild: readText(row.dbkey) ?? null };
        const build = (config: JsonObject) => [
          createDraftEntry('visualization.revised', { ...revision, ...names, config }),
        ];
        let minimal: JsonObject = {};
        const whole = tryBuildDrafts(
          () => {
            const config = translateVisualizationConfig(context, readUserJson(row.config)) ?? {};
            if (!isObject(config)) throw new RangeError('the settings are not a JSON object');
            const dataset = entityId.safeParse(config.dataset_id).data;
            if (dataset !== undefined) minimal = { dataset_id: dataset };
            return build(config);
          },
          (reason) => report('visualization-unreadable', reason),
        );
        // Without the revision, readers would get the one before it.
        return whole ?? build(minimal);
      },
  });
