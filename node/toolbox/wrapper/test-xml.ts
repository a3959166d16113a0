/**
 * Parses `<tests>`. An invalid test is returned with its problems and does not prevent the tool from loading. Inputs
 * nested in `<conditional>`, `<repeat>` or `<section>` are flattened to parameter paths.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { WrapperSourcePosition } from '../errors.js';
import {
  type ExpectedToolTestCollection,
  type ExpectedToolTestCollectionElement,
  type ExpectedToolTestExtraFile,
  type ExpectedToolTestOutput,
  TOOL_TEST_COMPARISON_MODES,
  type ToolTest,
  type ToolTestAssertion,
  type ToolTestDatasetChecks,
  type ToolTestInput,
  type ToolTestInputCollection,
  type ToolTestParseError,
} from './test-case.js';
import { childElement, childElements, parseXmlBoolean, type XmlElement } from './wrapper-xml.js';

const DEPTH_MAX = 20;
/** Galaxy's defaults for the `delta`, `eps` and `metric` attributes. */
const DELTA = 10_000;
const EPS = 0.01;
const METRIC = 'mae';

export function parseTests(parents: readonly XmlElement[]): ToolTest[] {
  return parents
    .flatMap((parent) => childElements(parent, 'test'))
    .map((given, index) => new TestReader(given, index + 1).read());
}

function parseCredentials(service: XmlElement) {
  const values = (tag: string) =>
    childElements(service, tag).map(({ attributes: { name = '', value } }) => ({ name, value }));
  return { name: service.attributes.name ?? '', variables: values('variable'), secrets: values('secret') };
}

class TestReader {
  private readonly problems: ToolTestParseError[] = [];

  constructor(
    private readonly given: XmlElement,
    private readonly number: number,
  ) {}

  read(): ToolTest {
    const { given } = this;
    return {
      number: this.number,
      spot: getLocation(given),
      problems: this.problems,
      inputs: this.inputs(given, '', 0),
      credentials: childElements(given, 'credentials').map(parseCredentials),
      outputs: childElements(given, 'output').flatMap((one) => this.output(one)),
      collections: childElements(given, 'output_collection').flatMap((one) => this.outputCollection(one)),
      expectFailure: parseXmlBoolean(given.attributes.expect_failure, false),
      expectTestFailure: parseXmlBoolean(given.attributes.expect_test_failure, false),
      expectExitCode: this.numeric(given, 'expect_exit_code', true),
      expectNumOutputs: this.numeric(given, 'expect_num_outputs', true),
      maxSeconds: this.numeric(given, 'maxseconds', true),
      command: assertions(childElement(given, 'assert_command')),
      commandVersion: assertions(childElement(given, 'assert_command_version')),
      stdout: assertions(childElement(given, 'assert_stdout')),
      stderr: assertions(childElement(given, 'assert_stderr')),
    };
  }

  private inputs(parent: XmlElement, prefix: string, depth: number): ToolTestInput[] {
    if (depth > DEPTH_MAX) {
      this.addProblem(parent, `inputs are nested more than ${DEPTH_MAX} deep`);
      return [];
    }
    const repeats = new Map<string, number>();
    return childElements(parent).flatMap((child): ToolTestInput[] => {
      const { name } = child.attributes;
      switch (child.name) {
        case 'param':
          return this.named(child, name, (known) => [this.input(child, prefix + known)]);
        case 'conditional':
        case 'section':
          return this.named(child, name, (known) => this.inputs(child, `${prefix}${known}|`, depth + 1));
        case 'repeat':
          return this.named(child, name, (known) => {
            const index = repeats.get(known) ?? 0;
            repeats.set(known, index + 1);
            return this.inputs(child, `${prefix}${known}_${index}|`, depth + 1);
          });
        default:
          return [];
      }
    });
  }

  private named<T>(child: XmlElement, name: string | undefined, read: (name: string) => T[]): T[] {
    if (name) return read(name);
    this.addProblem(child, `<${child.name}> has no name`);
    return [];
  }

  private input(given: XmlElement, path: string): ToolTestInput {
    const { name: _, value, values, value_json: json, ftype, dbkey, location, ...attributes } = given.attributes;
    const collection = childElement(given, 'collection');
    return {
      spot: getLocation(given),
      path,
      value,
      values: values?.split(','),
      json: this.json(given, json),
      ftype,
      dbkey,
      location,
      attributes: { ...attributes },
      metadata: pairs(given, 'metadata', 'name'),
      compositeData: childElements(given, 'composite_data').flatMap((one) => one.attributes.value ?? []),
      edits: childElements(given, 'edit_attributes').map((one) => ({
        type: one.attributes.type ?? '',
        value: one.attributes.value ?? '',
      })),
      collection: collection && this.collection(collection, 0),
    };
  }

  private collection(given: XmlElement, depth: number): ToolTestInputCollection {
    const { type = '', name = 'Unnamed Collection' } = given.attributes;
    if (type === '') this.addProblem(given, 'a <collection> has no type');
    if (depth > DEPTH_MAX) {
      this.addProblem(given, `collections are nested more than ${DEPTH_MAX} deep`);
      return { type, name, elements: [] };
    }
    return {
      type,
      name,
      elements: childElements(given, 'element').map((one) => {
        const identifier = one.attributes.name ?? '';
        if (identifier === '') this.addProblem(one, 'an <element> has no name');
        const inner = childElement(one, 'collection');
        if (inner) return { identifier, collection: this.collection(inner, depth + 1) };
        return { identifier, input: this.input(one, identifier) };
      }),
    };
  }

  private output(given: XmlElement): ExpectedToolTestOutput[] {
    const { name } = given.attributes;
    return this.named(given, name, (known) => {
      const discovered = childElements(given, 'discovered_dataset').map((one) => {
        const { designation = '' } = one.attributes;
        if (designation === '') this.addProblem(one, 'a <discovered_dataset> has no designation');
        return { ...this.expectation(one), designation };
      });
      const expected = { ...this.expectation(given), name: known, discovered };
      if (discovered.length === 0) this.requireChecks(given, expected);
      return [expected];
    });
  }

  private outputCollection(given: XmlElement): ExpectedToolTestCollection[] {
    const { name, type, ...attributes } = given.attributes;
    return this.named(given, name, (known) => [
      {
        spot: getLocation(given),
        name: known,
        type,
        count: this.numeric(given, 'count', true),
        attributes: { ...attributes },
        elements: this.elements(given, 0),
      },
    ]);
  }

  private elements(given: XmlElement, depth: number): ExpectedToolTestCollectionElement[] {
    if (depth > DEPTH_MAX) {
      this.addProblem(given, `elements are nested more than ${DEPTH_MAX} deep`);
      return [];
    }
    return childElements(given, 'element').map((one) => {
      const identifier = one.attributes.name ?? '';
      if (identifier === '') this.addProblem(one, 'an <element> has no name');
      const expected = { ...this.expectation(one), identifier, elements: this.elements(one, depth + 1) };
      if (expected.elements.length === 0) this.requireChecks(one, expected);
      return expected;
    });
  }

  private expectation(given: XmlElement): ToolTestDatasetChecks {
    const { attributes } = given;
    const compare = (attributes.compare ?? 'diff').toLowerCase();
    const known = TOOL_TEST_COMPARISON_MODES.find((one) => one === compare);
    if (!known) this.addProblem(given, `compare="${compare}" is not known`);
    const location = attributes.location;
    const file = attributes.file ?? attributes.value ?? location?.split('/').at(-1);
    return {
      spot: getLocation(given),
      file,
      location,
      json: this.json(given, attributes.value_json),
      ftype: attributes.ftype,
      compare: known ?? 'diff',
      linesDiff: this.numeric(given, 'lines_diff', true) ?? 0,
      delta: this.numeric(given, 'delta', true) ?? DELTA,
      deltaFrac: this.numeric(given, 'delta_frac', false),
      sort: parseXmlBoolean(attributes.sort, false),
      decompress: parseXmlBoolean(attributes.decompress, false),
      md5: attributes.md5,
      checksum: attributes.checksum,
      metric: attributes.metric ?? METRIC,
      eps: this.numeric(given, 'eps', false) ?? EPS,
      pinLabels: attributes.pin_labels,
      count: this.numeric(given, 'count', true),
      metadata: pairs(given, 'metadata', 'name'),
      assertions: assertions(childElement(given, 'assert_contents')),
      extraFiles: childElements(given, 'extra_files').map((one) => this.extraFile(one)),
    };
  }

  private extraFile(given: XmlElement): ExpectedToolTestExtraFile {
    const { type = 'file', name } = given.attributes;
    const kind = type === 'directory' ? 'directory' : 'file';
    if (kind === 'file' && name === undefined) this.addProblem(given, 'an <extra_files> has no name');
    return { ...this.expectation(given), kind, name };
  }

  /** Reports a test output that defines no checks, which Galaxy also treats as an error. */
  private requireChecks(given: XmlElement, expected: ToolTestDatasetChecks): void {
    const { file, md5, checksum, assertions: asserted, extraFiles, metadata, ftype, count } = expected;
    const firstCheck = file ?? md5 ?? checksum ?? given.attributes.value_json ?? asserted ?? ftype ?? count;
    // The outputs of a job that is expected to fail are not checked.
    if (parseXmlBoolean(this.given.attributes.expect_failure, false)) return;
    if (firstCheck !== undefined || extraFiles.length > 0 || Object.keys(metadata).length > 0) return;
    this.addProblem(given, `<${given.name} name="${given.attributes.name ?? ''}"> defines nothing to check`);
  }

  private json(given: XmlElement, text: string | undefined): JsonValue | undefined {
    if (text === undefined) return undefined;
    try {
      return JSON.parse(text) as JsonValue;
    } catch {
      this.addProblem(given, 'value_json is not JSON');
      return undefined;
    }
  }

  private numeric(given: XmlElement, name: string, whole: boolean): number | undefined {
    const text = given.attributes[name];
    if (text === undefined) return undefined;
    const number = Number(text);
    if (text.trim() !== '' && (whole ? Number.isInteger(number) : Number.isFinite(number))) return number;
    this.addProblem(given, `${name}="${text}" is not a ${whole ? 'whole ' : ''}number`);
    return undefined;
  }

  private addProblem(at: XmlElement, message: string): void {
    this.problems.push({ ...getLocation(at), message });
  }
}

function assertions(parent: XmlElement | undefined): ToolTestAssertion[] | undefined {
  return parent && childElements(parent).map(assertion);
}

function assertion(given: XmlElement): ToolTestAssertion {
  return {
    spot: getLocation(given),
    name: given.name,
    attributes: { ...given.attributes },
    children: childElements(given).map(assertion),
  };
}

function pairs(parent: XmlElement, child: string, key: string): Record<string, string> {
  return Object.fromEntries(
    childElements(parent, child).map((one) => [one.attributes[key] ?? '', one.attributes.value ?? '']),
  );
}

function getLocation({ file, line }: WrapperSourcePosition): WrapperSourcePosition {
  return { file, line };
}
