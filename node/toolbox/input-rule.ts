/**
 * The rule that passes, converts or refuses one input dataset. Requests from forms, scripts and workflows, and collection
 * operations, all reach it through `findRequiredConversions`.
 */
import type { JsonObject } from '../../protocol/account/entry.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../formats/datatypes/metadata-names.js';
import type { FindConverter, InputRule } from './conversions.js';
import { ALIGNED_TABLE, CLEAN_TABLE, CSV_TO_TABULAR, TABULAR_TO_CSV } from './converter-table.js';
import { getEffectiveExtension, isDatatypeDetected } from './dataset-attributes.js';
import { findTableInput } from './table-inputs.js';
import type { DatatypeConverter, Tool, ToolInputDataset, ToolParameterDataLookup } from './tool.js';
import { explainUnreadableInput } from './unreadable-inputs.js';

/** A parameter's value by which the user tells a tool that the file has semicolons. */
const SEMICOLON_VALUE = /"[^"]{0,3}(?:;|semi.?colon)[^"]{0,3}"/i;

export interface InputRuleDeps {
  datatypes: Pick<Datatypes, 'accepts' | 'get'>;
  converterFor: FindConverter;
}

/** Creates the rule for the inputs of one job. */
export function createInputRule(
  { datatypes, converterFor }: InputRuleDeps,
  tool: Pick<Tool, 'id' | 'bundled'>,
  state: JsonObject,
  context: Pick<ToolParameterDataLookup, 'isUpload' | 'hasEmptyRecords'>,
): InputRule {
  const findCleaner = (formats: readonly string[], source: ToolInputDataset, after?: DatatypeConverter) => {
    const { delimiter = '\t', dialect } = source.content?.metadata ?? {};
    const extension = after?.to ?? getEffectiveExtension(source);
    if (!tool.bundled) {
      // Galaxy would detect such a file as `txt`, so a tool for CSV has never seen one, unless the user said so.
      const isForeign = extension === 'csv' && delimiter !== '\t' && delimiter !== ',' && isDatatypeDetected(source);
      if (!isForeign || datatypes.accepts(formats, 'txt') || SEMICOLON_VALUE.test(JSON.stringify(state)))
        return undefined;
      return { to: 'csv', tool: TABULAR_TO_CSV, after: { to: 'tabular', tool: CSV_TO_TABULAR, after } };
    }
    const input = findTableInput(tool.id, formats, state, String(delimiter));
    if (input === undefined) return undefined;
    const isCsv = extension !== 'auto' && datatypes.accepts(['csv'], extension);
    const quirks = Array.isArray(dialect) ? dialect : [];
    const hasEmptyRecords =
      !isCsv && quirks.includes('empty-rows') && context.hasEmptyRecords?.(source.record) === true;
    if (!isCsv && quirks.every((quirk) => quirk === 'empty-rows' && hasEmptyRecords)) return undefined;
    const cleaner = input.isPositional || hasEmptyRecords ? ALIGNED_TABLE : isCsv ? CSV_TO_TABULAR : CLEAN_TABLE;
    return { to: 'tabular', tool: cleaner, after, parameters: input.parameters };
  };
  // A tool for `tsv` or `bed` is given `tabular` unchanged, but cannot read commas.
  const findTabs = (formats: readonly string[], extension: string) =>
    extension === 'csv' && formats.some((format) => datatypes.get(format)?.parents.includes('tabular'))
      ? converterFor(['tabular'], extension)
      : undefined;
  return (formats) => {
    // A collection has many datasets, but few datatypes.
    const converters = new Map<string, DatatypeConverter | undefined>();
    return (source) => {
      const extension = getEffectiveExtension(source);
      if (datatypes.accepts(formats, extension)) return findCleaner(formats, source);
      const converter = converters.getOrInsertComputed(
        extension,
        () => converterFor(formats, extension) ?? findTabs(formats, extension),
      );
      if (converter === undefined) {
        // A failed dataset pauses the jobs that read it. Refusing it would stop those of the other samples too.
        if (source.content?.state === 'error') return undefined;
        const rejection = explainUnreadableInput(datatypes, formats, {
          extension,
          isFinished: source.content !== undefined,
          isTypeCertain: isDatatypeDetected(source) || context.isUpload?.(source.record) === true,
          hasLines: source.content?.metadata.data_lines !== undefined,
        });
        return rejection === undefined ? undefined : { to: formats.join(' or '), tool: '', rejection };
      }
      if (tool.bundled && converter.tool === CSV_TO_TABULAR)
        return findCleaner(formats, source, converter.after) ?? converter;
      const onlyDecompresses = converter.after === undefined && converter.to === stripCompressionSuffix(extension);
      return (onlyDecompresses && findCleaner(formats, source, converter)) || converter;
    };
  };
}
