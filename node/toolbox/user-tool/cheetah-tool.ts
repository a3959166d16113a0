/**
 * Galaxy's older YAML tools: `class: GalaxyTool` with a Cheetah `command`. They are converted to the elements of an XML
 * wrapper, whose attributes have the same names.
 */
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import { readTool } from '../wrapper/wrapper.js';
import type { XmlElement } from '../wrapper/wrapper-xml.js';
import { UserToolXmlBuilder } from './elements.js';
import { parseUserDefinedToolTests } from './tests.js';
import { getScalarFields, getYamlFields, listNamedYamlValues, type YamlFields } from './yaml-fields.js';
import type { ParsedYamlWithPositions, YamlPath } from './yaml-source.js';

/** The profile that Galaxy assumes for a YAML tool. */
const PROFILE = '16.04';

/** Whether a tool's definition has the older form. */
export function isCheetahYamlTool(definition: unknown): boolean {
  const { class: kind, command } = getYamlFields(definition);
  return kind === 'GalaxyTool' && command !== undefined;
}

/**
 * Parses an older YAML tool. `id` is used if the definition has none.
 * @throws `toolbox/wrapper`, `toolbox/unsupported`
 */
export function readCheetahYamlTool(source: ParsedYamlWithPositions, options: { check: boolean; id?: string }) {
  const { tests, ...fields } = getYamlFields(source.value);
  const root = new Converter(source).tool({ id: options.id, ...fields });
  const { head, body } = readTool({ root, templates: new Map() }, { file: source.file, check: options.check });
  const parsed = parseUserDefinedToolTests(listOf(tests).map(getYamlFields), body.inputs, source, {
    hasBareNames: true,
  });
  return { head: { ...head, testCount: parsed.length }, body: { ...body, tests: parsed } };
}

class Converter {
  private readonly xml: UserToolXmlBuilder;

  constructor(private readonly source: ParsedYamlWithPositions) {
    this.xml = new UserToolXmlBuilder(source);
  }

  tool(fields: YamlFields): XmlElement {
    const { command, interpreter, description, help, sanitize, inputs, outputs, runtime_version, ...more } = fields;
    const { requirements, containers, xrefs, edam_operations, edam_topics, tool_type: type, ...attributes } = more;
    if (typeof command !== 'string')
      throw invalidWrapperError('the command must be text', this.source.spot(['command']));
    if (type !== undefined) throw unsupportedFeatureError('tool_type in YAML', this.source.spot(['tool_type']));
    const { command: versionCommand, ...versionFields } = getYamlFields(runtime_version);
    const version = this.source.writtenText(['version']) ?? '1.0.0';
    const group = (name: string, children: XmlElement[]) => this.element(name, [name], {}, children);
    return this.element('tool', [], { profile: PROFILE, ...attributes, version }, [
      this.element('command', ['command'], { interpreter, strict: true, detect_errors: 'exit_code' }, command),
      this.element('version_command', ['runtime_version'], versionFields, String(versionCommand ?? '')),
      this.element('description', ['description'], {}, String(description ?? '')),
      this.element('help', ['help'], { format: 'markdown' }, String(help ?? '')),
      this.element('options', ['sanitize'], { sanitize }),
      group('inputs', this.inputs(inputs, ['inputs'])),
      group(
        'outputs',
        listNamedYamlValues(outputs).map(([name, one], at) => this.output(name, one, ['outputs', at])),
      ),
      group('requirements', [
        ...this.texts('requirement', requirements, 'name', ['requirements']),
        ...this.texts('container', containers, 'identifier', ['containers']),
      ]),
      group('xrefs', this.texts('xref', xrefs, 'value', ['xrefs'])),
      group('edam_operations', this.texts('edam_operation', edam_operations, 'value', ['edam_operations'])),
      group('edam_topics', this.texts('edam_topic', edam_topics, 'value', ['edam_topics'])),
    ]);
  }

  private inputs(given: unknown, path: YamlPath): XmlElement[] {
    return listOf(given).map((one, index) => this.input(getYamlFields(one), [...path, index]));
  }

  private input({ blocks, test, when, options, ...fields }: YamlFields, path: YamlPath): XmlElement {
    if (fields.help !== undefined) fields.help = escapeActiveMarkup(String(fields.help));
    if (fields.type === 'repeat') {
      return this.element('repeat', path, { title: fields.label, ...fields }, this.inputs(blocks, [...path, 'blocks']));
    }
    if (fields.type !== 'conditional') {
      return this.element('param', path, fields, this.texts('option', options, 'label', [...path, 'options']));
    }
    if (Array.isArray(when))
      throw invalidWrapperError('"when" must map each value to its inputs', this.source.keySpot(path, 'when'));
    const cases = Object.entries(getYamlFields(when)).map(([value, inner]) =>
      this.element('when', [...path, 'when', value], { value }, this.inputs(inner, [...path, 'when', value])),
    );
    return this.element('conditional', path, fields, [this.input(getYamlFields(test), [...path, 'test']), ...cases]);
  }

  private output(name: string, given: unknown, path: YamlPath): XmlElement {
    const { type = 'data', collection_type, discover_datasets, ...fields } = getYamlFields(given);
    const rules = listOf(discover_datasets).map((rule) => this.element('discover_datasets', path, getYamlFields(rule)));
    return type === 'collection'
      ? this.element('collection', path, { ...fields, name, type: collection_type }, rules)
      : this.element('output', path, { ...fields, name, type }, rules);
  }

  /** Converts a list to elements whose text is the item itself, or else its field `textKey`. */
  private texts(name: string, given: unknown, textKey: string, path: YamlPath): XmlElement[] {
    return listOf(given).map((one, index) => {
      const { [textKey]: text, ...fields } = typeof one === 'object' ? getYamlFields(one) : { [textKey]: one };
      return this.element(name, [...path, index], fields, String(text ?? ''));
    });
  }

  /** Builds an element. A field that cannot be an attribute is rejected, because ignoring it would change the tool. */
  private element(name: string, path: YamlPath, fields: YamlFields, content: XmlElement[] | string = []): XmlElement {
    const nested = Object.keys(fields).find((key) => typeof fields[key] === 'object' && fields[key] !== null);
    if (nested) throw unsupportedFeatureError(`a list or mapping as "${nested}"`, this.source.keySpot(path, nested));
    const attributes = getScalarFields(fields);
    return typeof content === 'string'
      ? this.xml.withText(name, path, attributes, content)
      : this.xml.make(name, path, attributes, content);
  }
}

function listOf(value: unknown): unknown[] {
  return [value ?? []].flat();
}
