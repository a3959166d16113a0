/** Runs the `execute` block of a TPV rule. */
import { str } from '../../toolbox/cheetah/template.js';
import { PyDict, PyFloat, type PyValue } from '../../toolbox/cheetah/values.js';
import { JobRoutingPythonExpression } from './code.js';
import { jobDestinationParamsSchema } from './settings.js';
import { formatJobRoutingSchemaError } from './source.js';
import type { TpvEntity } from './tpv-entity.js';
import type { TpvExpressionScope } from './tpv-names.js';

const DEPTH_MAX = 20;

/**
 * Returns the scope's entity with the block's changes to `entity.params` and `entity.context`.
 * @throws `JobRoutingAbort`
 */
export function executeTpvBlock(block: JobRoutingPythonExpression, scope: TpvExpressionScope): TpvEntity {
  // What the block stores can reach a command, so users' text is restricted as it is there.
  block.value(scope.lookupForCommand);
  const toData = (value: PyValue, depth: number): unknown => {
    if (typeof value === 'number') return BigInt(value);
    if (value === null || typeof value !== 'object') return value;
    if (value instanceof PyFloat) return value.value;
    if (depth < DEPTH_MAX && Array.isArray(value)) return value.map((item) => toData(item, depth + 1));
    if (depth < DEPTH_MAX && value instanceof PyDict) return toRecord(value, depth);
    throw block.halt('can store only numbers, lists, dictionaries and text that is safe in a shell.');
  };
  const toRecord = (dict: PyValue | undefined, depth = 0): Record<string, unknown> => {
    const entries = dict instanceof PyDict ? [...dict.entries.values()] : [];
    return Object.fromEntries(entries.map(([key, item]) => [str(key), toData(item, depth + 1)]));
  };
  const { entity } = scope;
  const changed = toRecord(scope.attribute('params', true));
  const written = { ...(entity.paramsOfJob && Object.fromEntries(entity.writtenParams)), ...changed };
  const parsed = jobDestinationParamsSchema.safeParse(written);
  if (!parsed.success) throw block.halt(`sets invalid params: ${formatJobRoutingSchemaError(parsed.error)}`);
  const compile = (params: ReadonlyMap<string, string>) =>
    new Map(
      [...params].map(([key, text]) => [key, JobRoutingPythonExpression.text(block.place, `params ${key}`, text)]),
    );
  return {
    ...entity,
    paramsOfJob: undefined,
    params: compile(parsed.data.used),
    submitParams: compile(parsed.data.submit),
    writtenParams: new Map(Object.entries(written)),
    context: new Map(Object.entries(toRecord(scope.attribute('context', true)))),
  };
}
