/** Determines the type of an operation's output collection, which must be known when the job is submitted. */
import type { ExpandedJobParameters, Tool, ToolInputCollection, ToolParameterDataLookup } from '../../toolbox/tool.js';
import type { JobOutputCollectionDeclaration } from '../job.js';
import { collectionTypeFromRules, parseRuleSet } from './apply-rules.js';

type OutputType = Partial<Pick<JobOutputCollectionDeclaration, 'collectionType' | 'sheet'>>;

/**
 * Returns the output's collection type, or `{}` if the wrapper's declared type applies.
 * @throws `operations/impossible`
 */
export function getCollectionOpOutputType(
  tool: Tool,
  output: string,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
): OutputType {
  const given = (path = '') => context.collection(job.inputs[path]?.[0]?.id ?? '');
  const source = given(tool.outputs.find(({ name }) => name === output)?.typeSource);
  switch (tool.id) {
    case '__APPLY_RULES__':
      return { collectionType: collectionTypeFromRules(parseRuleSet(job.state.rules ?? null)) };
    case '__NEST__':
      return { collectionType: given('input')?.collectionType === 'list:paired' ? 'list:list:paired' : 'list:list' };
    case '__CONVERT_SAMPLE_SHEET__':
      return {};
    case '__HARMONIZELISTS__':
      return typeOf(source ?? given('input1'));
    case '__MERGE_COLLECTION__':
      return Object.keys(job.inputs).every((path) => columnsOf(given(path)) === columnsOf(source))
        ? typeOf(source)
        : {};
    default:
      return typeOf(source);
  }
}

function typeOf(source: ToolInputCollection | undefined): OutputType {
  if (source === undefined) return {};
  const { collectionType, sheetType, sheet } = source;
  return { collectionType: sheetType ?? collectionType, sheet: sheet && { columns: sheet.columns, rows: {} } };
}

function columnsOf(collection: ToolInputCollection | undefined): string | undefined {
  return collection?.sheet?.columns.map(({ name, type }) => `${name}:${type}`).join();
}
