/** Reads what a user sees of a history's items. */
import type { BrowserSession } from './browser-session.js';

export interface DatasetView {
  name: string;
  state: string;
  datatype: string;
  build: string;
  tags: string[];
  visible: boolean;
  deleted: boolean;
  /** Only for a finished dataset that is not deleted. */
  download?: { name: string; text: string };
}

export interface CollectionView {
  type: string;
  elements: { identifier: string; content: DatasetView | CollectionView }[];
}

export type ItemView = DatasetView | (CollectionView & Pick<DatasetView, 'name' | 'tags' | 'visible' | 'deleted'>);

export interface HistoryView {
  /** By the names of `ItemReference`. */
  items: Record<string, ItemView>;
  /** The items that the history panel lists, oldest first. One that no step has named appears under its own name. */
  panel: string[];
}

export interface HistoryItem {
  id: string;
  src: 'hda' | 'hdca';
}

export interface ApiItem {
  id: string;
  hid: number;
  history_content_type: 'dataset' | 'dataset_collection';
  name: string;
  state: string;
  extension: string;
  genome_build: string | null;
  tags: string[];
  visible: boolean;
  deleted: boolean;
}

export interface ApiCollection {
  id: string;
  collection_type: string;
  elements: { id: string; element_identifier: string; element_type: string; object: ApiCollection }[];
}

export const toHistoryItem = ({ id, history_content_type: type }: ApiItem): HistoryItem => ({
  id,
  src: type === 'dataset' ? 'hda' : 'hdca',
});

/** A dataset with the identifiers that lead to it. */
export type Leaf = DatasetView & { at: string[] };

export function listLeaves(view: DatasetView | CollectionView, at: string[] = []): Leaf[] {
  if (!('elements' in view)) return [{ ...view, at }];
  return view.elements.flatMap(({ identifier, content }) => listLeaves(content, [...at, identifier]));
}

/** Galaxy stores some tags of an upload twice. */
const sortTags = (tags: string[]) => [...new Set(tags)].sort();

export class HistoryReader {
  private readonly downloads = new Map<string, DatasetView['download']>();

  constructor(private readonly session: BrowserSession) {}

  listContents(history: string): Promise<ApiItem[]> {
    return this.session.get(`/api/histories/${history}/contents?v=dev&order=hid-asc&keys=genome_build`);
  }

  getCollection(id: string): Promise<ApiCollection> {
    return this.session.get(`/api/dataset_collections/${id}?instance_type=history`);
  }

  async read(contents: readonly ApiItem[], named: ReadonlyMap<string, HistoryItem>): Promise<HistoryView> {
    const getKey = ({ src, id }: HistoryItem) => `${src} ${id}`;
    const listed = new Map(contents.map((one) => [getKey(toHistoryItem(one)), one]));
    const items: HistoryView['items'] = {};
    for (const [name, item] of named) {
      const found = listed.get(getKey(item));
      if (found === undefined) continue;
      if (item.src === 'hda') items[name] = await this.readDataset(found);
      else {
        const { tags, visible, deleted } = found;
        const tree = await this.readTree(await this.getCollection(item.id), listed);
        items[name] = { name: found.name, tags: sortTags(tags), visible, deleted, ...tree };
      }
    }
    const names = new Map(Array.from(named, ([name, item]) => [getKey(item), name]));
    const shown = [...listed].filter(([, { visible, deleted }]) => visible && !deleted);
    return { items, panel: shown.map(([key, { name }]) => names.get(key) ?? name) };
  }

  private async readTree(collection: ApiCollection, listed: ReadonlyMap<string, ApiItem>): Promise<CollectionView> {
    const elements: CollectionView['elements'] = [];
    for (const { element_identifier: identifier, element_type: type, object } of collection.elements) {
      if (type === 'dataset_collection') elements.push({ identifier, content: await this.readTree(object, listed) });
      else {
        const dataset =
          listed.get(`hda ${object.id}`) ?? (await this.session.get<ApiItem>(`/api/datasets/${object.id}`));
        elements.push({ identifier, content: await this.readDataset(dataset) });
      }
    }
    return { type: collection.collection_type, elements };
  }

  private async readDataset(dataset: ApiItem): Promise<DatasetView> {
    const { id, name, state, extension, tags, visible, deleted } = dataset;
    const path = `/api/datasets/${id}/display?to_ext=${extension}`;
    const download = state === 'ok' && !deleted ? await this.download(path, name) : undefined;
    const build = dataset.genome_build ?? '?';
    return {
      name,
      state,
      datatype: extension,
      build,
      tags: sortTags(tags),
      visible,
      deleted,
      ...(download && { download }),
    };
  }

  private async download(path: string, datasetName: string): Promise<DatasetView['download']> {
    const key = `${path} ${datasetName}`;
    if (!this.downloads.has(key)) {
      const { headers, body } = await this.session.fetch(path);
      const name = /filename="([^"]*)"/.exec(headers['content-disposition'] ?? '')?.[1] ?? '';
      this.downloads.set(key, { name, text: body.toString('utf8') });
    }
    return this.downloads.get(key);
  }
}
