/**
 * The datasets and collections that a form offers for a data parameter. Parameters that accept the same data share one
 * list, so a form with many repeats, or a workflow with many steps, searches the history once and holds one copy.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolInputCollection, ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import { type ChoicePages, FIRST_CHOICE_PAGE, matchesChoiceSearch, takeChoicePage } from './choice-pages.js';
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
  /** Says for each source which page this is, and whether more follow. */
  meta: JsonObject;
}

/** Maximum number of lists kept for one history. A workflow's inputs can each ask for other datatypes. */
const OFFERS_MAX = 200;

export class DataOfferFinder {
  private history: { datasets: ToolInputDataset[]; collections: readonly ToolInputCollection[] } | undefined;
  private readonly offers = new Map<DatatypeMatchDeps['converterFor'], Map<string, DataOffer>>();

  constructor(private readonly context: ToolParameterDataLookup | undefined) {}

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
    { hda = FIRST_CHOICE_PAGE, hdca = FIRST_CHOICE_PAGE }: ChoicePages = {},
  ): DataOffer {
    // List the history lazily, so that forms without data parameters do not read it.
    this.history ??= { datasets: this.listDatasets(), collections: this.context?.collections?.() ?? [] };
    const candidates = hda.search ? this.listDatasets(hda.search) : this.history.datasets;
    const datasets = takeChoicePage(
      parameter.type === 'data_collection' ? [] : iterateCompatibleDatasets(parameter, candidates, deps, source),
      hda,
    );
    const fitting = this.history.collections
      .filter((one) => !hdca.search || matchesChoiceSearch(one, hdca.search))
      .filter(({ sheetType, sheet }) => !sheetType || !describeColumnMismatch(parameter.sheetColumns, sheet?.columns));
    const compatible = takeChoicePage(listCompatibleCollections(parameter, fitting, deps), hdca);
    const collections = compatible.choices.map(({ collection, mapOver }) =>
      toCollectionFormOption(collection, mapOver),
    );
    if (datasets.meta.has_more || compatible.meta.has_more) this.context?.markIncomplete?.('limit');
    return {
      datasets: datasets.choices,
      collections,
      ids: new Set([...datasets.choices, ...collections].map(({ id }) => id)),
      meta: { hda: datasets.meta, hdca: compatible.meta },
    };
  }

  private listDatasets(search?: string): ToolInputDataset[] {
    return (this.context?.choices(search) ?? []).filter(({ content }) => content?.state !== 'error');
  }
}

const sharedFinders = new WeakMap<ToolParameterDataLookup, DataOfferFinder>();

/** Returns a context whose forms all offer the history's items as the first form found them. Use it for one response. */
export function withSharedDataOffers(context: ToolParameterDataLookup): ToolParameterDataLookup {
  const shared = { ...context };
  sharedFinders.set(shared, new DataOfferFinder(context));
  return shared;
}

export function getDataOfferFinder(context: ToolParameterDataLookup | undefined): DataOfferFinder {
  return (context && sharedFinders.get(context)) ?? new DataOfferFinder(context);
}

/** Groups a parameter's options by source. Selected items that are not offered, such as hidden ones, are added. */
export function groupDataOptions(
  { datasets, collections, ids }: DataOffer,
  selected: readonly JsonObject[],
): JsonObject {
  const kept = selected.filter(({ id, src }) => src === 'dce' || !ids.has(id));
  const withKept = (src: string, offered: JsonObject[] = []) => {
    const added = kept.filter((one) => one.src === src).map((one) => ({ ...one, keep: true }));
    return added.length === 0 ? offered : [...offered, ...added];
  };
  return {
    hda: withKept('hda', datasets),
    hdca: withKept('hdca', collections),
    dce: withKept('dce'),
    ldda: withKept('ldda'),
  };
}
