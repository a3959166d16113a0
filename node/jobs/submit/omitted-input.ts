/**
 * Galaxy fills an omitted data input with the newest suitable item of the history, so a script that misnames the input
 * works there. That guess can process the wrong data, so it is made only if the request itself names that very item.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { isObject, parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import type { Tool, ToolParameter } from '../../toolbox/tool.js';

/**
 * Returns the inputs with the one omitted data input filled in, or undefined if the choice would be a guess.
 * `buildForm` returns the tool's form, whose values are Galaxy's choices.
 */
export async function fillMisnamedInput(
  tool: Tool,
  inputs: JsonObject,
  errors: Record<string, string>,
  buildForm: () => Promise<JsonObject>,
): Promise<JsonObject | undefined> {
  const [path, ...otherErrors] = Object.keys(errors);
  const find = createParameterFinder(tool.inputs);
  // A tool with several data inputs leaves open which of them the item was meant for.
  if (countDataInputs(tool.inputs) !== 1) return undefined;
  const [item, ...otherItems] = Object.entries(inputs).flatMap(([name, value]) =>
    isObject(value) && value.src !== undefined && find(name).length === 0 ? [value] : [],
  );
  if (path === undefined || item === undefined || path in inputs || otherErrors.length + otherItems.length > 0)
    return undefined;
  const { state_inputs: defaults } = await buildForm();
  const chosen = parseDataReferences(isObject(defaults) ? defaults[path] : undefined);
  return 'references' in chosen && chosen.references[0]?.id === item.id ? { ...inputs, [path]: item } : undefined;
}

function countDataInputs(parameters: readonly ToolParameter[]): number {
  return parameters.reduce(
    (count, { type, inputs = [], cases = [] }) =>
      count +
      Number(type === 'data' || type === 'data_collection') +
      countDataInputs([...inputs, ...cases.flatMap((one) => one.inputs)]),
    0,
  );
}
