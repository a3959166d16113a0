/** `<validator>` elements of data parameters. Unfinished and deferred datasets are not validated. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { getMetadataFields, isMetadataSet } from '../../formats/datatypes/metadata-names.js';
import {
  getEffectiveExtension,
  getEffectiveGenomeBuild,
  getEffectiveMetadatum,
  hasCompleteMetadatum,
} from '../dataset-attributes.js';
import { invalidWrapperError } from '../errors.js';
import type { ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import { parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { createRangeCheck, isValueInDataTable, parseRangeLimit } from './value-rules.js';

/** Returns an error message if the dataset is invalid, otherwise undefined. */
export type ToolInputDatasetValidator = (
  dataset: ToolInputDataset,
  context: Pick<ToolParameterDataLookup, 'tables'>,
) => string | undefined;

type DatasetPredicate = (dataset: ToolInputDataset, context: Pick<ToolParameterDataLookup, 'tables'>) => boolean;

/** Parses a dataset `<validator>`. Returns undefined for validator types that apply to plain values. */
export function parseDatasetValidator(given: XmlElement): ToolInputDatasetValidator | undefined {
  const rule = parseRule(given, given.attributes.type ?? '');
  if (!rule) return undefined;
  const { message } = given.attributes;
  const negate = parseXmlBoolean(given.attributes.negate, false);
  const read = [...names(given.attributes.check), ...names(given.attributes.metadata_name)];
  return (dataset, context) => {
    if (!dataset.content || dataset.content.deferred) return undefined;
    // The job completes the metadata, and is validated again before it starts.
    if (!dataset.isReadForRun && !read.every((name) => hasCompleteMetadatum(dataset, name))) return undefined;
    return rule.passes(dataset, context) === negate ? (message ?? rule.otherwise) : undefined;
  };
}

function parseRule(given: XmlElement, type: string): { passes: DatasetPredicate; otherwise: string } | undefined {
  switch (type) {
    case 'unspecified_build':
      return {
        passes: (dataset) => getEffectiveGenomeBuild(dataset) !== '?',
        otherwise: 'The dataset needs a genome build.',
      };
    case 'dataset_ok_validator':
      return {
        passes: ({ content }) => content?.state === 'ok' || content?.state === 'empty',
        otherwise: 'The dataset has not finished successfully.',
      };
    case 'empty_dataset':
      return { passes: ({ content }) => (content?.size ?? 0) > 0, otherwise: 'The dataset is empty.' };
    case 'empty_extra_files_path':
      return {
        passes: ({ content }) => content?.files.some(({ role }) => role === 'extra') ?? false,
        otherwise: 'The dataset has no extra files.',
      };
    case 'metadata':
      return metadataRule(given);
    case 'dataset_metadata_equal':
      return equalRule(given);
    case 'dataset_metadata_in_range': {
      const name = required(given, 'metadata_name');
      const within = createRangeCheck(given, parseRangeLimit(given, 'min'), parseRangeLimit(given, 'max'));
      return {
        passes: (dataset) => {
          const number = Number(metadatum(dataset, name) ?? Number.NaN);
          return !Number.isNaN(number) && within(number);
        },
        otherwise: `The dataset's ${name} is out of range.`,
      };
    }
    case 'dataset_metadata_in_file':
      return fileRule(given);
    case 'dataset_metadata_in_data_table':
      return tableRule(given, true);
    case 'dataset_metadata_not_in_data_table':
      return tableRule(given, false);
    default:
      return undefined;
  }
}

function required(given: XmlElement, name: string): string {
  const value = given.attributes[name];
  if (!value) throw invalidWrapperError(`<validator type="${given.attributes.type}"> needs ${name}`, given);
  return value;
}

function metadatum(dataset: ToolInputDataset, name: string): JsonValue | undefined {
  return storedMetadatum(dataset, name) ?? getMetadataFields(getEffectiveExtension(dataset))[name]?.default;
}

function storedMetadatum(dataset: ToolInputDataset, name: string): JsonValue | undefined {
  if (name === 'dbkey') return getEffectiveGenomeBuild(dataset);
  // Some metadata, such as an index, is stored as a file.
  const file = dataset.content?.files.find(({ role, path }) => role === 'metadata' && path === name);
  if (file) return file.path;
  const value = getEffectiveMetadatum(dataset, name);
  return value === undefined || value === null ? undefined : value;
}

function names(written: string | undefined): string[] {
  return (written ?? '')
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '');
}

/**
 * Builds the `metadata` validator, which requires the names in `check` except those in `skip`. The datatype's own
 * required metadata is not known, so it is not checked.
 */
function metadataRule(given: XmlElement): { passes: DatasetPredicate; otherwise: string } {
  const skip = new Set(names(given.attributes.skip));
  const check = names(given.attributes.check).filter((name) => !skip.has(name));
  const hasMetadata = (dataset: ToolInputDataset, name: string) => {
    const value = storedMetadatum(dataset, name);
    if (value !== undefined) return !(name === 'dbkey' && value === '?');
    const field = getMetadataFields(getEffectiveExtension(dataset))[name];
    return isMetadataSet(field, field?.default);
  };
  return {
    passes: (dataset) => check.every((name) => hasMetadata(dataset, name)),
    otherwise: `The dataset lacks metadata${check.length > 0 ? ` (${check.join(', ')})` : ''}.`,
  };
}

function equalRule(given: XmlElement): { passes: DatasetPredicate; otherwise: string } {
  const name = required(given, 'metadata_name');
  const { value, value_json: json } = given.attributes;
  if (value === undefined && json === undefined) {
    throw invalidWrapperError('<validator type="dataset_metadata_equal"> needs value or value_json', given);
  }
  let wanted: JsonValue = value ?? '';
  if (json !== undefined) {
    try {
      wanted = JSON.parse(json) as JsonValue;
    } catch {
      throw invalidWrapperError(`value_json="${json}" is not JSON`, given);
    }
  }
  return {
    passes: (dataset) => {
      const actual = metadatum(dataset, name);
      if (json === undefined) return actual !== undefined && String(actual) === wanted;
      return JSON.stringify(actual) === JSON.stringify(wanted);
    },
    otherwise: `The dataset's ${name} is not ${value ?? json}.`,
  };
}

function tableRule(given: XmlElement, wanted: boolean): { passes: DatasetPredicate; otherwise: string } {
  const [table, name] = [required(given, 'table_name'), required(given, 'metadata_name')];
  const { metadata_column: column = '0' } = given.attributes;
  return {
    passes: (dataset, context) => {
      const actual = metadatum(dataset, name);
      const values = Array.isArray(actual) ? actual : [actual ?? null];
      return values.every((value) => isValueInDataTable(context, table, column, String(value ?? ''))) === wanted;
    },
    otherwise: wanted
      ? `The dataset's ${name} is not in the data table ${table} of this node.`
      : `The dataset's ${name} is in the data table ${table} of this node.`,
  };
}

/** Builds the rule that looks metadata up in a file in `tool-data`, as wrappers did before there were data tables. */
function fileRule(given: XmlElement): { passes: DatasetPredicate; otherwise: string } {
  const [file, name] = [required(given, 'filename'), required(given, 'metadata_name')];
  const { metadata_column: column = '0', split = '\t', line_startswith: prefix = '' } = given.attributes;
  return {
    passes: (dataset, { tables }) => {
      const wanted = String(metadatum(dataset, name));
      const rows = tables?.file?.(file, split) ?? [];
      return rows.some((row) => row[Number(column)]?.trim() === wanted && row.join(split).startsWith(prefix.trim()));
    },
    otherwise: `The dataset's ${name} is not in the file ${file} of this node.`,
  };
}
