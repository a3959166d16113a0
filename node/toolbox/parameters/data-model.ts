/** Builds the form's choices for data parameters: the compatible datasets and collections in the history. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { FindConverter } from '../conversions.js';
import { getEffectiveExtension } from '../dataset-attributes.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolInputCollection, ToolInputDataset } from '../tool.js';
import { getAcceptedCollectionTypes } from './collection-type.js';
import { type DynamicOptionsContext, getDatasetAttributeValues, getSelectChoices } from './dynamic-options.js';
import { MAP_OVER_SINGLE_DATASETS } from './map-over.js';

/** Dependencies for checking whether a parameter accepts a datatype, directly or after conversion. */
export interface DatatypeMatchDeps {
  datatypes: Pick<Datatypes, 'accepts'>;
  converterFor: FindConverter;
}

/** Builds the form option for a dataset. `as` is the datatype that it would be converted to. */
export function toDatasetFormOption({ record, hid }: ToolInputDataset, as?: string): JsonObject {
  const name = as === undefined ? record.name : `${record.name} (as ${as})`;
  return { id: record.id, hid, name, tags: [...(record.tags ?? [])], src: 'hda', keep: false };
}

/** Builds the form option for a collection. `mapOver` is the subcollection type that each job would receive. */
export function toCollectionFormOption(
  { id, hid, name, tags }: Pick<ToolInputCollection, 'id' | 'hid' | 'name' | 'tags'>,
  mapOver: string | null,
  src: 'hdca' | 'dce' = 'hdca',
): JsonObject {
  return { id, hid, name, tags: [...(tags ?? [])], src, keep: false, map_over_type: mapOver };
}

export function* iterateCompatibleDatasets(
  parameter: LoadedToolParameter,
  all: readonly ToolInputDataset[],
  { datatypes, converterFor }: DatatypeMatchDeps,
  source: DynamicOptionsContext,
): Generator<JsonObject> {
  const formats = parameter.formats ?? ['data'];
  const { dynamic } = parameter;
  const attribute = (dynamic?.datasetAttribute ?? 'ext').split('.');
  const values = dynamic && new Set(getSelectChoices(parameter, source).options.map(({ value }) => value));
  const converters = new Map<string, ReturnType<FindConverter>>();
  for (const dataset of all) {
    if (values && !getDatasetAttributeValues(dataset, attribute).some((text) => values.has(text))) continue;
    const extension = getEffectiveExtension(dataset);
    if (datatypes.accepts(formats, extension)) yield toDatasetFormOption(dataset);
    else {
      if (!converters.has(extension)) converters.set(extension, converterFor(formats, extension));
      const converter = converters.get(extension);
      if (converter) yield toDatasetFormOption(dataset, converter.to);
    }
  }
}

/** Lists the collections that a parameter accepts, either whole or by mapping over them. */
export function listCompatibleCollections(
  parameter: LoadedToolParameter,
  all: readonly ToolInputCollection[],
  { datatypes, converterFor }: DatatypeMatchDeps,
): { collection: Pick<ToolInputCollection, 'id' | 'hid' | 'name' | 'tags'>; mapOver: string | null }[] {
  const formats = parameter.formats ?? ['data'];
  return all
    .flatMap((one) => {
      const others = listElementExtensions(one).filter((extension) => !datatypes.accepts(formats, extension));
      if (!others.every((extension) => converterFor(formats, extension))) return [];
      const { id, hid, tags, collectionType, sheetType } = one;
      const name = others.length === 0 ? one.name : `${one.name} (with implicit datatype conversion)`;
      return [{ id, hid, name, collectionType, sheetType, ...(tags ? { tags } : {}) }];
    })
    .flatMap((collection): { collection: typeof collection; mapOver: string | null }[] => {
      const type = collection.collectionType;
      if (parameter.type !== 'data_collection') {
        const inner = parameter.multiple && type.includes(':') ? type.slice(type.lastIndexOf(':') + 1) : null;
        return [{ collection, mapOver: inner }];
      }
      const accepted = getAcceptedCollectionTypes(parameter.collectionTypes);
      const isWhole = [type, collection.sheetType].some((one) => one !== undefined && accepted.includes(one));
      if (accepted.length === 0 || isWhole) return [{ collection, mapOver: null }];
      const part =
        accepted.find((one) => type.endsWith(`:${one}`)) ??
        (accepted.includes('paired_or_unpaired') ? MAP_OVER_SINGLE_DATASETS : undefined);
      return part === undefined ? [] : [{ collection, mapOver: part }];
    });
}

const extensionsByElements = new WeakMap<ToolInputCollection['elements'], string[]>();

/** Returns the datatypes in a collection. They are cached, because each parameter would otherwise read every element. */
function listElementExtensions({ elements }: ToolInputCollection): string[] {
  const known = extensionsByElements.get(elements);
  const extensions = known ?? [...new Set(elements.map(({ dataset }) => getEffectiveExtension(dataset)))];
  extensionsByElements.set(elements, extensions);
  return extensions;
}
