/**
 * Visualisations saved by users. Each saved configuration is a permanent revision, and the newest one is current. They
 * are stored in the owner's account log, so they move with the account.
 */

import type { LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type {
  AccountView,
  VisualizationRecord,
  VisualizationRevisionRecord,
} from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { REVISIONS_BY_VISUALIZATION } from '../sharing/references.js';
import { ItemSharingService, type ItemSharingServiceDeps } from '../sharing/shareables.js';
import { buildShareableUpdate } from '../sharing/sharing-start.js';

export const savedVisualizationErrors = defineErrors('saved-visualizations', {
  'not-found': {
    kind: 'not-found',
    say: 'There is no visualization with id {id} on this node.',
    mend: 'Check the id.',
  },
  'not-accessible': {
    kind: 'forbidden',
    say: 'Visualization is not accessible by user.',
    mend: 'If you were sent a link to the visualization, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': {
    kind: 'not-owner',
    say: 'You do not own this visualization.',
    mend: 'Save a copy of the visualization and change the copy.',
  },
  'names-private-data': {
    kind: 'forbidden',
    say: 'This visualization refers to data of yours that its author may not read, and sharing a copy would reveal that data.',
    mend: 'Create your own visualization, or share the data with the author first.',
  },
  'no-title': {
    kind: 'bad-request',
    say: 'A visualization needs a title.',
    mend: 'Enter a title.',
  },
  'too-large': {
    kind: 'too-large',
    say: "The visualization's settings take {bytes} bytes, but at most {max} can be saved.",
    mend: 'Store the data in a dataset and refer to it, instead of embedding it in the settings.',
  },
  'too-many': {
    kind: 'bad-request',
    say: 'You already have the maximum of {max} saved visualizations.',
    mend: 'Delete a visualization that you no longer need.',
  },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The identifier "{slug}" is invalid, or you already use it for another visualization.',
    mend: 'Choose a different identifier, using lower-case letters, digits and single hyphens.',
  },
});

export interface SavedVisualizationsDeps extends ItemSharingServiceDeps {
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

export interface SavedVisualization {
  record: VisualizationRecord;
  /** The visualisation's revisions, oldest first. Never empty. */
  revisions: readonly VisualizationRevisionRecord[];
}

export type SavedVisualizationChange = Omit<LogEntryPayload<'visualization.updated'>, 'id'>;

/** Maximum size of a visualisation's configuration, leaving space for the rest of the log entry. */
const CONFIG_BYTES_MAX = 60 * 1024;
const SAVED_MAX = 10_000;
const ACTIVE: RecordGrouping<'visualization'> = {
  kind: 'visualization',
  keyOf: ({ deleted }) => (deleted ? undefined : ''),
};

export class SavedVisualizations {
  /** Sharing and access checks for saved visualisations. */
  readonly shown: ItemSharingService<'visualization'>;

  constructor(private readonly deps: SavedVisualizationsDeps) {
    const badSlug = (slug: string) => savedVisualizationErrors('bad-slug', { slug });
    this.shown = new ItemSharingService(deps, 'visualization', {
      notFound: (id) => savedVisualizationErrors('not-found', { id }),
      notAccessible: () => savedVisualizationErrors('not-accessible'),
      notOwner: () => savedVisualizationErrors('not-owner'),
      badSlug,
      slugTaken: badSlug,
    });
  }

  /** Lists the account's saved visualisations, or only those in `ids`. */
  list(view: AccountView, ids?: ReadonlySet<string>): SavedVisualization[] {
    return [...view.list('visualization')].flatMap((record) => {
      const revisions =
        (ids?.has(record.id) ?? true) ? listRecordGroup(view, REVISIONS_BY_VISUALIZATION, record.id) : [];
      return revisions.length > 0 ? [{ record, revisions }] : [];
    });
  }

  /**
   * Returns a saved visualisation with its revisions.
   * @throws `saved-visualizations/not-found`
   */
  get(view: AccountView, id: string): SavedVisualization {
    const record = view.get('visualization', id);
    const revisions = listRecordGroup(view, REVISIONS_BY_VISUALIZATION, id);
    if (record === undefined || revisions.length === 0) throw savedVisualizationErrors('not-found', { id });
    return { record, revisions };
  }

  /**
   * Saves a new visualisation with its first revision.
   * @throws `saved-visualizations/…`
   */
  async create(
    account: string,
    given: SavedVisualizationChange & { type: string; title: string },
    config: JsonObject,
  ): Promise<SavedVisualization> {
    const id = this.deps.ids.next();
    const title = given.title.trim();
    if (title === '') throw savedVisualizationErrors('no-title');
    const { view } = await this.deps.log.append(account, (now) => {
      if (countRecordGroup(now, ACTIVE, '') >= SAVED_MAX)
        throw savedVisualizationErrors('too-many', { max: SAVED_MAX });
      this.shown.checkSlug(now, id, given.slug);
      const payload = { ...given, id, title, createdAt: this.deps.clock.now() } as JsonObject;
      return [{ type: 'visualization.created', payload }, this.revision(id, title, given.genomeBuild, config)];
    });
    return this.get(view, id);
  }

  /**
   * Updates a visualisation. Adds a revision only if its configuration, title or genome build changed.
   * @throws `saved-visualizations/…`
   */
  async update(
    account: string,
    id: string,
    change: SavedVisualizationChange,
    config?: JsonObject,
  ): Promise<{ saved: SavedVisualization; revised: boolean }> {
    if (change.title !== undefined && change.title.trim() === '') throw savedVisualizationErrors('no-title');
    let revised = false;
    const { view } = await this.deps.log.append(account, (now) => {
      const { record, revisions } = this.get(now, id);
      this.shown.checkSlug(now, id, change.slug);
      const latest = revisions.at(-1) as VisualizationRevisionRecord;
      const title = change.title ?? record.title;
      const build = change.genomeBuild === undefined ? latest.genomeBuild : change.genomeBuild;
      const shown = config ?? latest.config;
      revised =
        title !== latest.title ||
        (build ?? null) !== (latest.genomeBuild ?? null) ||
        JSON.stringify(shown) !== JSON.stringify(latest.config);
      const drafts: DraftLogEntry[] = revised ? [this.revision(id, title, build, shown)] : [];
      return [...buildShareableUpdate('visualization', record, change as JsonObject), ...drafts];
    });
    return { saved: this.get(view, id), revised };
  }

  private revision(
    visualization: string,
    title: string,
    genomeBuild: string | null | undefined,
    config: JsonObject,
  ): DraftLogEntry {
    const bytes = Buffer.byteLength(JSON.stringify(config));
    if (bytes > CONFIG_BYTES_MAX) throw savedVisualizationErrors('too-large', { bytes, max: CONFIG_BYTES_MAX });
    const payload = {
      id: this.deps.ids.next(),
      visualization,
      title,
      config,
      createdAt: this.deps.clock.now(),
      ...(genomeBuild === undefined ? {} : { genomeBuild }),
    };
    return { type: 'visualization.revised', payload };
  }
}
