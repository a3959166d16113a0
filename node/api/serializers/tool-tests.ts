/** Serialises a tool's test cases in Galaxy's format, for external test runners. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { Tool, ToolParameter } from '../../toolbox/tool.js';
import type {
  ExpectedToolTestCollectionElement,
  ToolTest,
  ToolTestAssertion,
  ToolTestDatasetChecks,
  ToolTestInput,
  ToolTestInputCollection,
} from '../../toolbox/wrapper/test-case.js';

export function serializeToolTest(tool: Pick<Tool, 'id' | 'version' | 'name' | 'inputs'>, test: ToolTest): JsonObject {
  const data = new Set(dataNames(tool.inputs));
  const files = test.inputs.flatMap((input) => filesOf(input, data));
  const problems = test.problems.map(({ message }) => message);
  return {
    tool_id: tool.id,
    tool_version: tool.version,
    name: `${tool.name} (${tool.id}) > Test-${test.number}`,
    test_index: test.number - 1,
    inputs: Object.fromEntries(test.inputs.map((input) => [input.path, inputValue(input)])),
    outputs: test.outputs.map((output) => ({
      name: output.name,
      value: output.file ?? null,
      attributes: expectation(output),
    })),
    output_collections: test.collections.map(({ name, type, count, attributes, elements }) => ({
      name,
      attributes: { ...attributes, ...(type === undefined ? {} : { type }), ...(count === undefined ? {} : { count }) },
      element_tests: elementTests(elements),
    })),
    stdout: assertions(test.stdout),
    stderr: assertions(test.stderr),
    command_line: assertions(test.command),
    command_version: assertions(test.commandVersion),
    expect_exit_code: test.expectExitCode ?? null,
    expect_failure: test.expectFailure,
    expect_test_failure: test.expectTestFailure,
    num_outputs: test.expectNumOutputs ?? null,
    maxseconds: test.maxSeconds ?? null,
    required_files: files,
    required_data_tables: [],
    required_loc_files: [],
    error: problems.length > 0,
    exception: problems.length > 0 ? problems.join(' ') : null,
  };
}

/** Serialises a test input as a list of values, unless it is a collection or structured JSON. */
function inputValue(input: ToolTestInput): JsonValue {
  if (input.collection) return collectionOf(input.collection);
  if (input.json !== undefined) return input.json;
  return input.values ?? [input.value ?? null];
}

function collectionOf({ type, name, elements }: ToolTestInputCollection): JsonObject {
  return {
    model_class: 'TestCollectionDef',
    collection_type: type,
    name,
    elements: elements.map(({ identifier, input, collection }) => ({
      element_identifier: identifier,
      element_definition: collection ? collectionOf(collection) : input ? inputValue(input) : null,
    })),
  };
}

/** Returns the names of the dataset parameters, whose test values are file names. */
function dataNames(parameters: readonly ToolParameter[]): string[] {
  return parameters.flatMap(({ name, type, inputs = [], cases = [] }) => [
    ...(type === 'data' ? [name] : []),
    ...dataNames(inputs),
    ...cases.flatMap((one) => dataNames(one.inputs)),
  ]);
}

function filesOf(input: ToolTestInput, data: ReadonlySet<string>): JsonValue[] {
  if (input.collection) {
    const inner = (collection: ToolTestInputCollection): JsonValue[] =>
      collection.elements.flatMap((one) =>
        one.collection ? inner(one.collection) : one.input ? fileOf(one.input) : [],
      );
    return inner(input.collection);
  }
  return data.has(input.path.split('|').at(-1) ?? '') ? fileOf(input) : [];
}

function fileOf(input: ToolTestInput): JsonValue[] {
  if (input.value === undefined) return [];
  return [[input.value, { value: input.value, ftype: input.ftype ?? null, dbkey: input.dbkey ?? null }]];
}

function elementTests(elements: readonly ExpectedToolTestCollectionElement[]): JsonObject {
  return Object.fromEntries(
    elements.map((element) => [
      element.identifier,
      element.elements.length > 0
        ? { elements: elementTests(element.elements) }
        : [element.file ?? null, expectation(element)],
    ]),
  );
}

function expectation(wanted: ToolTestDatasetChecks): JsonObject {
  return {
    compare: wanted.compare,
    lines_diff: wanted.linesDiff,
    delta: wanted.delta,
    delta_frac: wanted.deltaFrac ?? null,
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
