/** The forms of the client's page "Edit Dataset Attributes", one list of inputs for each of its tabs. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import {
  type EditableMetadataAttribute,
  getDatasetColumnCount,
  getEditableAttributes,
} from '../../data/datasets/attributes.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';

type Option = [label: string, value: string];

interface Input {
  type: 'text' | 'select' | 'integer' | 'hidden';
  name: string;
  label: string;
  value?: JsonValue;
  area?: boolean;
  optional?: boolean;
  multiple?: boolean;
  help?: string;
  options?: Option[];
}

export interface DatasetEditForms {
  display_name: string;
  dataset_id: string;
  message: string | null;
  status: string;
  attribute_inputs: Input[];
  /** Whether to hide the "Datatypes" tab and the "Auto-detect" button, which need the dataset's content. */
  metadata_disable: boolean;
  datatype_inputs: Input[];
  datatype_disable: boolean;
  conversion_inputs: Input[];
  conversion_disable: boolean;
  permission_inputs: Input[];
  permission_disable: boolean;
}

export const CONVERSION_UNSUPPORTED_MESSAGE = 'This page cannot convert a dataset to another datatype.';
/** Maximum number of options in a column selector. */
const COLUMNS_OFFERED_MAX = 250;
/** Number of columns to offer when the dataset's column count is unknown. */
const COLUMNS_UNKNOWN = 12;

export function buildDatasetEditForms(
  facts: ComputedDatasetState,
  datatypes: Pick<Datatypes, 'get' | 'all'>,
  builds: readonly Option[],
  permissions: Input[],
  conversions: readonly Option[],
): DatasetEditForms {
  const isReady = facts.content !== undefined;
  // The client hides a disabled form together with its reason.
  const noConverter = conversions.length === 0 ? ' This node has no converter for the present type.' : '';
  return {
    display_name: facts.record.name,
    dataset_id: facts.id,
    message: isReady ? null : 'This dataset has no content yet: its datatype can be changed when it is finished.',
    status: isReady ? 'success' : 'warning',
    attribute_inputs: [
      { type: 'text', name: 'name', label: 'Name', value: facts.record.name },
      { type: 'text', name: 'info', label: 'Info', area: true, value: facts.info },
      {
        type: 'text',
        name: 'annotation',
        label: 'Annotation',
        area: true,
        value: facts.record.annotation ?? '',
        help: 'Notes on this dataset. They are shown with it when its history is viewed.',
      },
      { type: 'select', name: 'dbkey', label: 'Database/Build', ...chosenBuild(facts.genomeBuild, builds) },
      ...getEditableAttributes(facts.extension, datatypes).map((attribute) => attributeInput(attribute, facts)),
    ],
    metadata_disable: !isReady,
    datatype_inputs: [
      {
        type: 'select',
        name: 'datatype',
        label: 'New Type',
        options: datatypes.all().map(({ extension }) => [extension, extension]),
        value: facts.extension,
        help: `Changes the datatype without converting the dataset's content. Use this if the type was detected incorrectly.${noConverter}`,
      },
    ],
    datatype_disable: !isReady,
    conversion_inputs: [conversionInput(conversions)],
    conversion_disable: conversions.length === 0,
    permission_inputs: permissions,
    permission_disable: false,
  };
}

function conversionInput(options: readonly Option[]): Input {
  const [first] = options;
  if (first === undefined)
    return { type: 'hidden', name: 'conversion_not_offered', label: CONVERSION_UNSUPPORTED_MESSAGE };
  return {
    type: 'select',
    name: 'target_type',
    label: 'Target datatype',
    options: [...options],
    value: first[1],
    help: 'Adds a new dataset to the history, with the content converted to this datatype.',
  };
}

/** Builds the genome build selector. An unlisted current value is added, so that saving does not change it. */
function chosenBuild(value: string, builds: readonly Option[]): Pick<Input, 'value' | 'options'> {
  const known = builds.some(([, build]) => build === value);
  return { value, options: known ? [...builds] : [[value, value], ...builds] };
}

function attributeInput(
  { name, label, kind, optional, usual }: EditableMetadataAttribute,
  facts: ComputedDatasetState,
): Input {
  const value = facts.metadata[name] ?? usual ?? null;
  if (kind === 'count') return { type: 'integer', name, label, optional, value };
  const known = getDatasetColumnCount(facts) ?? COLUMNS_UNKNOWN;
  const last = Math.max(Math.min(known, COLUMNS_OFFERED_MAX), typeof value === 'number' ? value : 1);
  const names = Array.isArray(facts.metadata.column_names) ? facts.metadata.column_names : [];
  const options = Array.from({ length: last }, (_, index): Option => {
    const column = names[index];
    return [typeof column === 'string' && column ? `${index + 1}: ${column}` : `${index + 1}`, String(index + 1)];
  });
  return { type: 'select', name, label, optional, options, value: value === null ? null : String(value) };
}
