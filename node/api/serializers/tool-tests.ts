/** Serialises a tool's test cases in Galaxy's format, for external test runners. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { type MatchedToolTestInput, matchTestInputs } from '../../commands/tool-test/test-inputs.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import type { Tool } from '../../toolbox/tool.js';
import type {
  ExpectedToolTestCollectionElement,
  ToolTest,
  ToolTestAssertion,
  ToolTestDatasetChecks,
  ToolTestInput,
  ToolTestInputCollection,
} from '../../toolbox/wrapper/test-case.js';

export function serializeToolTest(tool: Tool, test: ToolTest): JsonObject {
  const { inputs, rules } = asLoadedTool(tool);
  const { matches, unknown } = matchTestInputs(inputs, test.inputs);
  const files = new Map(matches.flatMap(requiredFiles).map((file) => [JSON.stringify(file), [file.value, file]]));
  const sources = matches.flatMap(({ parameter }) => (parameter.type === 'select' && parameter.dynamic?.source) || []);
  const problems = test.problems.map(({ message }) => message);
  if (unknown.length > 0 && rules.testNamesStrict) problems.push(`The tool has no parameter ${unknown.join(', ')}.`);
  return {
    tool_id: tool.id,
    tool_version: tool.version,
    name: `${tool.name} (${tool.id}) > Test-${test.number}`,
    test_index: test.number - 1,
    inputs: Object.fromEntries(matches.map((match) => [match.path, inputValue(match)])),
    outputs: test.outputs.map((output) => ({
      name: output.name,
      value: output.file ?? null,
      attributes: {
        ...expectation(output),
        primary_datasets: Object.fromEntries(
          output.discovered.map((one) => [one.designation, [one.file ?? null, expectation(one)]]),
        ),
      },
    })),
    output_collections: test.collections.map(({ name, type, count, attributes, elements }) => ({
      name,
      attributes: { ...attributes, ...(type === undefined ? {} : { type }), ...(count === undefined ? {} : { count }) },
      element_tests: elementTests(elements, rules.elementOrder),
    })),
    stdout: assertions(test.stdout),
    stderr: assertions(test.stderr),
    command_line: assertions(test.command),
    command_version: assertions(test.commandVersion),
    expect_exit_code: test.expectExitCode ?? null,
    expect_failure: test.expectFailure,
    expect_test_failure: test.expectTestFailure,
    num_outputs: test.expectNumOutputs ?? null,
    // Test runners fail on null, and apply their own limit if the key is absent.
    ...(test.maxSeconds !== undefined && { maxseconds: test.maxSeconds }),
    required_files: [...files.values()],
    required_data_tables: sources.flatMap((source) => (source.kind === 'table' ? source.table : [])),
    required_loc_files: sources.flatMap((source) => (source.kind === 'file' ? source.file : [])),
    error: problems.length > 0,
    exception: problems.length > 0 ? problems.join(' ') : null,
  };
}

/** Serialises a test input as a list of values, unless it is a collection or structured JSON. */
function inputValue(match: MatchedToolTestInput): JsonValue {
  const { input, value } = match;
  if (input?.collection) return collectionOf(input.collection);
  if (input?.json !== undefined) return input.json;
  const files = requiredFiles(match);
  if (files.length > 0) return files.map((file) => file.value);
  return [value].flat().map((one) => (one === null ? null : String(one)));
}

function collectionOf({ type, name, elements }: ToolTestInputCollection): JsonObject {
  return {
    model_class: 'TestCollectionDef',
    attributes: { type },
    collection_type: type,
    name,
    elements: elements.map(({ identifier, input, collection }) => {
      const [file = null] = input ? filesOf(input) : [];
      return {
        element_identifier: identifier,
        element_definition: collection
          ? collectionOf(collection)
          : { name: identifier, value: file?.value ?? null, attributes: file },
      };
    }),
  };
}

type RequiredFile = JsonObject & { value: string };

function requiredFiles({ parameter, input }: MatchedToolTestInput): RequiredFile[] {
  if (input?.collection) return filesIn(input.collection);
  return input && ['data', 'hidden_data'].includes(parameter.type) ? filesOf(input, parameter.multiple) : [];
}

function filesIn({ elements }: ToolTestInputCollection): RequiredFile[] {
  return elements.flatMap(({ input, collection }) => (collection ? filesIn(collection) : input ? filesOf(input) : []));
}

function filesOf(input: ToolTestInput, isMultiple = false): RequiredFile[] {
  const { attributes, ftype = 'auto', dbkey = '?', metadata, compositeData, edits } = input;
  const split = (text = '') => (isMultiple ? text.split(',') : [text]).flatMap((one) => one.trim() || []);
  const locations = split(input.location);
  const names = input.values ?? split(input.value || compositeData[0]);
  return (names.length > 0 ? names : locations.map((url) => url.split('/').at(-1) ?? url)).map((value, index) => ({
    ...attributes,
    value,
    ftype,
    dbkey,
    metadata,
    location: locations[index] ?? null,
    composite_data: compositeData,
    // Test runners require a name for a composite dataset.
    edit_attributes: compositeData.length > 0 ? [{ type: 'name', value }, ...edits] : edits,
  }));
}

function elementTests(elements: readonly ExpectedToolTestCollectionElement[], isOrdered: boolean): JsonObject {
  return Object.fromEntries(
    elements.map((element, index) => {
      const checks = {
        ...expectation(element),
        elements: elementTests(element.elements, isOrdered),
        ...(isOrdered && { expected_sort_order: index }),
      };
      return [element.identifier, element.elements.length > 0 ? checks : [element.file ?? null, checks]];
    }),
  );
}

function expectation(wanted: ToolTestDatasetChecks): JsonObject {
  return {
    compare: wanted.compare,
    lines_diff: wanted.linesDiff,
    delta: wanted.delta,
    delta_frac: wanted.deltaFrac ?? null,
    metric: wanted.metric,
    eps: wanted.eps,
    pin_labels: wanted.pinLabels ?? null,
    location: wanted.location ?? null,
    ...(wanted.json !== undefined && { object: wanted.json }),
    sort: wanted.sort,
    decompress: wanted.decompress,
    ftype: wanted.ftype ?? null,
    md5: wanted.md5 ?? null,
    checksum: wanted.checksum ?? null,
    count: wanted.count ?? null,
    metadata: wanted.metadata,
    assert_list: assertions(wanted.assertions),
    extra_files: wanted.extraFiles.map((file) => ({
      type: file.kind,
      name: file.name ?? null,
      value: file.file ?? null,
      attributes: expectation(file),
    })),
  };
}

function assertions(list: readonly ToolTestAssertion[] | undefined): JsonValue {
  if (list === undefined) return null;
  return list.map(({ name, attributes, children }) => ({ tag: name, attributes, children: assertions(children) }));
}
