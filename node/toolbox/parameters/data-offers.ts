/**
 * The datasets and collections that a form offers for a data parameter. Parameters that accept the same data share one
 * list, so a form with many repeats, or a workflow with many steps, searches the history once and holds one copy.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolInputCollection, ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import {
  type ChoicePages,
  FIRST_CHOICE_PAGE,
  LARGEST_CHOICE_PAGE,
  matchesChoiceSearch,
  takeChoicePage,
} from './choice-pages.js';
import { getAcceptedCollectionTypes } from './collection-type.js';
import {
  type DatatypeMatchDeps,
  iterateCompatibleDatasets,
  listCompatibleCollections,
  toCollectionFormOption,
} from './data-model.js';
import type { DynamicOptionsContext } from './dynamic-options.js';
import { describeColumnMismatch } from './sheet-columns.js';

export interface DataOffer {
  datasets: JsonObject[];
  collections: JsonObject[];
  ids: ReadonlySet<unknown>;
  /** The collection to select for the user, from any page. Hidden ones are only offered. */
  preferred: JsonObject | undefined;
  /** The history's datasets that a form can offer, on any page. */
  listed: readonly ToolInputDataset[];
  /** Says for each source which page this is, and whether more follow. */
  meta: JsonObject;
}

/** Maximum number of lists kept for one history. A workflow's inputs can each ask for other datatypes. */
const OFFERS_MAX = 200;

export class DataOfferFinder {
  private history: { datasets: ToolInputDataset[]; collections: readonly ToolInputCollection[] } | undefined;
  private readonly offers = new Map<DatatypeMatchDeps['converterFor'], Map<string, DataOffer>>();

  private hidden: readonly ToolInputCollection[] | undefined;

  constructor(
    private readonly context: ToolParameterDataLookup | undefined,
    private readonly firstPage = FIRST_CHOICE_PAGE,
  ) {}

  find(
    parameter: LoadedToolParameter,
    deps: DatatypeMatchDeps,
    source: DynamicOptionsContext,
    pages?: ChoicePages,
  ): DataOffer {
    const { type, formats, multiple, collectionTypes, sheetColumns, dynamic } = parameter;
    const known = this.offers.get(deps.converterFor) ?? new Map<string, DataOffer>();
    this.offers.set(deps.converterFor, known);
    // A dynamic filter depends on the values of other parameters.
    if (dynamic !== undefined || pages) return this.search(parameter, deps, source, pages);
    const key = JSON.stringify([type, formats, multiple, collectionTypes, sheetColumns]);
    const offer = known.get(key) ?? this.search(parameter, deps, source);
    if (known.size < OFFERS_MAX) known.set(key, offer);
    return offer;
  }

  private search(
    parameter: LoadedToolParameter,
    deps: DatatypeMatchDeps,
    source: DynamicOptionsContext,
    { hda = this.firstPage, hdca = this.firstPage }: ChoicePages = {},
  ): DataOffer {
    // List the history lazily, so that forms without data parameters do not read it.
    this.history ??= { datasets: this.listDatasets(), collections: this.context?.collections?.() ?? [] };
    const takesDatasets = parameter.type !== 'data_collection';
    const candidates = !takesDatasets ? [] : hda.search ? this.listDatasets(hda.search) : this.history.datasets;
    const datasets = takeChoicePage(
      iterateCompatibleDatasets(parameter, candidates, deps, source),
      hda,
      candidates.length,
    );
    const hidden = takesDatasets ? [] : this.listHidden(parameter);
    const fitting = [...this.history.collections, ...hidden]
      .sort((a, b) => b.hid - a.hid)
      .filter((one) => !hdca.search || matchesChoiceSearch(one, hdca.search))
      .filter(({ sheetType, sheet }) => !sheetType || !describeColumnMismatch(parameter.sheetColumns, sheet?.columns));
    const matches = listCompatibleCollections(parameter, fitting, deps);
    const compatible = takeChoicePage(matches, hdca, matches.length);
    const collections = compatible.choices.map(({ collection, mapOver }) =>
      toCollectionFormOption(collection, mapOver),
    );
    if (datasets.meta.has_more || compatible.meta.has_more) this.context?.markIncomplete?.('limit');
    const hiddenIds = new Set(hidden.map(({ id }) => id));
    const visible = matches.filter(({ collection }) => !hiddenIds.has(collection.id));
    const preferred = visible.find(({ mapOver }) => !mapOver) ?? visible[0];
    return {
      datasets: datasets.choices,
      collections,
      ids: new Set([...datasets.choices, ...collections].map(({ id }) => id)),
      preferred: preferred && toCollectionFormOption(preferred.collection, preferred.mapOver),
      listed: this.history.datasets,
      meta: { hda: datasets.meta, hdca: compatible.meta },
    };
  }

  /** As in Galaxy, a hidden collection is offered only where it needs no mapping over. */
  private listHidden({ collectionTypes }: LoadedToolParameter): ToolInputCollection[] {
    this.hidden ??= this.context?.hiddenCollections?.() ?? [];
    const accepted = getAcceptedCollectionTypes(collectionTypes);
    return this.hidden.filter(
      ({ collectionType, sheetType = collectionType }) =>
        accepted.length === 0 || accepted.includes(collectionType) || accepted.includes(sheetType),
    );
  }

  private listDatasets(search?: string): ToolInputDataset[] {
    return (this.context?.choices(search) ?? []).filter(({ content }) => content?.state !== 'error');
  }
}

const sharedFinders = new WeakMap<ToolParameterDataLookup, DataOfferFinder>();

/**
 * Returns a context whose forms all offer the history's visible items as the first form found them, in the largest page.
 * Use it for one response.
 */
export function withSharedDataOffers(context: ToolParameterDataLookup): ToolParameterDataLookup {
  const shared = { ...context };
  sharedFinders.set(shared, new DataOfferFinder({ ...context, hiddenCollections: () => [] }, LARGEST_CHOICE_PAGE));
  return shared;
}

export function getDataOfferFinder(context: ToolParameterDataLookup | undefined): DataOfferFinder {
  return (context && sharedFinders.get(context)) ?? new DataOfferFinder(context);
}

/**
 * Groups a parameter's options by source. Selected datasets of another page are `pinned`, and so is the preferred
 * collection. Other selected items that are not offered, such as hidden datasets, are added to the options.
 */
export function groupDataOptions(
  { datasets, collections, ids, listed, preferred }: DataOffer,
  selected: readonly JsonObject[],
): { options: JsonObject; pinned: JsonObject } {
  const absent = selected.filter(({ id, src }) => src === 'dce' || !ids.has(id));
  const listedIds = new Set<unknown>(absent.length > 0 ? listed.map(({ record }) => record.id) : []);
  const { pinned = [], kept = [] } = Object.groupBy(absent, ({ id, src }) =>
    (src === 'hda' && listedIds.has(id)) || (src === 'hdca' && id === preferred?.id) ? 'pinned' : 'kept',
  );
  const listKept = (items: JsonObject[], src: string) =>
    items.filter((one) => one.src === src).map((one) => ({ ...one, keep: true }));
  const withKept = (src: string, offered: JsonObject[] = []) => {
    const added = listKept(kept, src);
    return added.length === 0 ? offered : [...offered, ...added];
  };
  return {
    options: {
      hda: withKept('hda', datasets),
      hdca: withKept('hdca', collections),
      dce: withKept('dce'),
      ldda: withKept('ldda'),
    },
    pinned: { hda: listKept(pinned, 'hda'), hdca: listKept(pinned, 'hdca'), dce: [], ldda: [] },
  };
}
