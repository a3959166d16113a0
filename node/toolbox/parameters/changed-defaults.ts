/** Finds the parameters whose default differs from that of 0.3.0, because a request that omits them gets another result. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolWrapperWarning } from '../problem.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import { flattenOptionTree, getFormerDefault, getToolParameterDefault } from './parameter-value.js';

const ONE_SELECTED = 'selected="true", on no other option';
const DEFAULT_SYNTAX: Record<string, string> = { boolean: 'checked=', select: ONE_SELECTED, drill_down: ONE_SELECTED };

/** `readsJson` says that the tool gets its parameters as JSON, where an unset boolean differs from false. */
export function listChangedDefaults(
  parameters: readonly LoadedToolParameter[],
  readsJson: boolean,
): ToolWrapperWarning[] {
  return parameters.flatMap((parameter) => {
    const { test, inputs = [], cases = [] } = parameter;
    const inner = [...(test ? [test] : []), ...inputs, ...cases.flatMap((one) => one.inputs)];
    return [...describeChange(parameter, readsJson), ...listChangedDefaults(inner, readsJson)];
  });
}

function describeChange(parameter: LoadedToolParameter, readsJson: boolean): ToolWrapperWarning[] {
  const { name, type, spot } = parameter;
  const former = findFormerDefault(parameter, readsJson);
  if (former === undefined) return [];
  // Options from tables and datasets are not known while a wrapper loads.
  const { dynamic: _, ...fixed } = parameter;
  const [before, now] = [former, getToolParameterDefault(fixed) ?? null].map((value) => JSON.stringify(value));
  if (before === now) return [];
  const message = `the default of "${name}" is ${now}, as in Galaxy, but was ${before} up to version 0.3.0`;
  const mend = `State the default with ${DEFAULT_SYNTAX[type] ?? 'value='}.`;
  return [{ file: spot.file, line: spot.line, message, mend, changesResults: true }];
}

function findFormerDefault(parameter: LoadedToolParameter, readsJson: boolean): JsonValue | undefined {
  const { type, tree = [], multiple = false, optional, value, attributes } = parameter;
  switch (type) {
    case 'boolean': {
      const wasUnset = optional && /^(?:none|null)$/i.test(attributes.checked ?? attributes.value ?? 'none');
      return wasUnset && readsJson ? null : getFormerDefault(parameter);
    }
    case 'drill_down':
      return multiple ? undefined : flattenOptionTree(tree).findLast(({ selected }) => selected)?.value;
    case 'data_column':
      // `force_select="false"` did not make it optional.
      return optional && value === undefined && !parseXmlBoolean(attributes.optional, multiple)
        ? 'the first column'
        : undefined;
    case 'genomebuild':
      return multiple && !value && attributes.optional === undefined ? ['?'] : undefined;
    default:
      return getFormerDefault(parameter);
  }
}
