/**
 * Converts the `tests:` of a user-defined tool to `<test>` elements, so that both formats share a parser and runner.
 * Anything unconvertible is a problem of that test only.
 */
import { sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolTest } from '../wrapper/test-case.js';
import { parseTests } from '../wrapper/test-xml.js';
import type { XmlElement } from '../wrapper/wrapper-xml.js';
import { UserToolXmlBuilder } from './elements.js';
import { getScalarFields, getYamlFields, listNamedYamlValues, type YamlFields } from './yaml-fields.js';
import type { ParsedYamlWithPositions, YamlPath } from './yaml-source.js';

const KNOWN = new Set([
  'doc',
  'inputs',
  'outputs',
  'command',
  'stdout',
  'stderr',
  'expect_exit_code',
  'expect_failure',
  'expect_num_outputs',
  'expect_test_failure',
]);
const DEPTH_MAX = 20;

/** Parses a YAML tool's tests. With `hasBareNames`, a test may name a nested input without its group. */
export function parseUserDefinedToolTests(
  given: readonly YamlFields[],
  parameters: readonly LoadedToolParameter[],
  source: ParsedYamlWithPositions,
  { hasBareNames = false } = {},
): ToolTest[] {
  const problems: string[][] = [];
  const written = given.map((test, index) => {
    const writer = new TestWriter(source, hasBareNames);
    const element = writer.test(test, parameters, ['tests', index]);
    problems.push(writer.problems);
    return element;
  });
  const parent = new UserToolXmlBuilder(source).make('tests', ['tests'], {}, written);
  return parseTests([parent]).map((test, index) => ({
    ...test,
    problems: [...test.problems, ...(problems[index] ?? []).map((message) => ({ ...test.spot, message }))],
  }));
}

class TestWriter {
  readonly problems: string[] = [];
  private readonly writer: UserToolXmlBuilder;

  constructor(
    source: ParsedYamlWithPositions,
    private readonly hasBareNames: boolean,
  ) {
    this.writer = new UserToolXmlBuilder(source);
  }

  test(test: YamlFields, parameters: readonly LoadedToolParameter[], path: YamlPath): XmlElement {
    for (const key of Object.keys(test)) if (!KNOWN.has(key)) this.addProblem(`the field "${key}" is not known`);
    const { expect_exit_code, expect_failure, expect_num_outputs, expect_test_failure } = test;
    const attributes = { expect_exit_code, expect_failure, expect_num_outputs, expect_test_failure };
    return this.writer.make('test', path, getScalarFields(attributes), [
      ...this.group(getYamlFields(test.inputs), parameters, [...path, 'inputs'], 0),
      ...listNamedYamlValues(test.outputs).map(([name, value], index) =>
        this.output(name, value, [...path, 'outputs', index]),
      ),
      ...(['command', 'stdout', 'stderr'] as const).flatMap((name) =>
        test[name] === undefined ? [] : [this.asserted(`assert_${name}`, test[name], [...path, name])],
      ),
    ]);
  }

  private group(
    given: YamlFields,
    parameters: readonly LoadedToolParameter[],
    path: YamlPath,
    depth: number,
  ): XmlElement[] {
    if (depth > DEPTH_MAX) {
      this.addProblem('its inputs are nested too deeply');
      return [];
    }
    return Object.entries(given).flatMap(([name, value]) => {
      const parameter = parameters.find((one) => one.name === name);
      const at = [...path, name];
      if (!parameter) {
        if (this.hasBareNames) return [this.plain(name, value, at)];
        this.addProblem(`there is no input "${name}"`);
        return [];
      }
      switch (parameter.type) {
        case 'conditional': {
          const all = [
            ...(parameter.test ? [parameter.test] : []),
            ...(parameter.cases ?? []).flatMap(({ inputs }) => inputs),
          ];
          return [this.writer.make('conditional', at, { name }, this.group(getYamlFields(value), all, at, depth + 1))];
        }
        case 'section': {
          const inner = this.group(getYamlFields(value), parameter.inputs ?? [], at, depth + 1);
          return [this.writer.make('section', at, { name }, inner)];
        }
        case 'repeat':
          return (Array.isArray(value) ? value : []).map((one, index) => {
            const inner = this.group(getYamlFields(one), parameter.inputs ?? [], [...at, index], depth + 1);
            return this.writer.make('repeat', [...at, index], { name }, inner);
          });
        case 'data':
          return [this.data(name, value, at)];
        case 'data_collection':
          return [this.writer.make('param', at, { name }, [this.collection(getYamlFields(value), at, depth)])];
        default:
          return [this.plain(name, value, at)];
      }
    });
  }

  private plain(name: string, value: unknown, path: YamlPath): XmlElement {
    const isList = Array.isArray(value) || value === null;
    const attributes = isList ? { value_json: JSON.stringify(value) } : { value: String(value) };
    return this.writer.make('param', path, { name, ...attributes });
  }

  /** Converts a test's dataset input: a file name, a list of names, or Galaxy's `{class: File, path}`. */
  private data(name: string, value: unknown, path: YamlPath): XmlElement {
    if (Array.isArray(value)) {
      const files = value.map((one) => fileOf(one)?.value).filter((one) => one !== undefined);
      if (files.length < value.length) this.addProblem(`a file of the input "${name}" has no path`);
      return this.writer.make('param', path, { name, value: files.join(',') });
    }
    const file = fileOf(value);
    if (!file && value !== null) this.addProblem(`the input "${name}" has no file path or location`);
    const called = getYamlFields(value).name;
    const edits =
      typeof called === 'string' ? [this.writer.make('edit_attributes', path, { type: 'name', value: called })] : [];
    return this.writer.make('param', path, { ...file, name }, edits);
  }

  private collection(given: YamlFields, path: YamlPath, depth: number): XmlElement {
    if (depth > DEPTH_MAX) this.addProblem('its collections are nested too deeply');
    const { collection_type: type, name, elements } = given;
    const inner = (depth > DEPTH_MAX ? [] : listNamedYamlValues(elements, 'identifier')).map(
      ([identifier, value], index) => {
        const at = [...path, 'elements', index];
        const fields = getYamlFields(value);
        if (fields.class === 'Collection' || fields.elements !== undefined) {
          return this.writer.make('element', at, { name: identifier }, [this.collection(fields, at, depth + 1)]);
        }
        return this.writer.make('element', at, { ...fileOf(value), name: identifier });
      },
    );
    return this.writer.make('collection', path, getScalarFields({ type, name }), inner);
  }

  private output(name: string, value: unknown, path: YamlPath): XmlElement {
    if (typeof value === 'string') return this.writer.make('output', path, { name, file: value });
    const {
      asserts,
      elements,
      metadata,
      class: kind,
      path: file,
      element_count: count,
      ...fields
    } = getYamlFields(value);
    const children = [
      ...(asserts === undefined ? [] : [this.asserted('assert_contents', asserts, [...path, 'asserts'])]),
      ...listNamedYamlValues(metadata).map(([key, one]) =>
        this.writer.make('metadata', path, { name: key, value: String(one) }),
      ),
    ];
    const isCollection = kind === 'Collection' || elements !== undefined || count !== undefined;
    const attributes = {
      ...getScalarFields(fields),
      ...getScalarFields({ file: fields.file ?? file, count: fields.count ?? count }),
    };
    if (!isCollection) return this.writer.make('output', path, { ...attributes, name }, children);
    const inner = listNamedYamlValues(elements, 'identifier').map(([identifier, one], index) =>
      this.element(identifier, one, [...path, 'elements', index], 0),
    );
    const { collection_type: type, ...rest } = attributes;
    return this.writer.make('output_collection', path, { ...rest, type, name }, inner);
  }

  private element(identifier: string, value: unknown, path: YamlPath, depth: number): XmlElement {
    const { elements, ...fields } = getYamlFields(value);
    const own = this.output(identifier, fields, path);
    const inner = (depth > DEPTH_MAX ? [] : listNamedYamlValues(elements, 'identifier')).map(([name, one], index) =>
      this.element(name, one, [...path, 'elements', index], depth + 1),
    );
    return { ...own, name: 'element', children: [...own.children, ...inner] };
  }

  /**
   * Converts assertions written as `[{that: has_line, line: x}]`, `[{has_line: {line: x}}]` or `{has_line: {line: x}}`.
   */
  private asserted(name: string, given: unknown, path: YamlPath): XmlElement {
    return this.writer.make(name, path, {}, this.assertions(given, path, 0));
  }

  private assertions(given: unknown, path: YamlPath, depth: number): XmlElement[] {
    if (depth > DEPTH_MAX) return [];
    const list = Array.isArray(given) ? given.map((one, index) => ({ one, at: [...path, index] })) : [];
    if (!Array.isArray(given))
      for (const [key, one] of listNamedYamlValues(given)) list.push({ one: { [key]: one }, at: [...path, key] });
    return list.flatMap(({ one, at }) => {
      const fields = getYamlFields(one);
      const pairs: [string, YamlFields][] =
        typeof fields.that === 'string'
          ? [[fields.that, fields]]
          : Object.entries(fields).map(([key, value]) => [key, getYamlFields(value)]);
      return pairs.map(([that, { that: _, asserts, children, ...attributes }]) =>
        this.writer.make(
          that,
          at,
          getScalarFields(attributes),
          this.assertions(asserts ?? children ?? [], at, depth + 1),
        ),
      );
    });
  }

  private addProblem(message: string): void {
    this.problems.push(sanitiseForDisplay(message));
  }
}

function fileOf(value: unknown): Record<string, string | undefined> | undefined {
  if (typeof value === 'string') return { value };
  const { path, location, filetype, dbkey } = getScalarFields(getYamlFields(value));
  if (path === undefined && location === undefined) return undefined;
  const text = (one: unknown) => (one === undefined ? undefined : String(one));
  return {
    value: text(path),
    location: text(location),
    ftype: text(filetype),
    dbkey: text(dbkey),
  };
}
