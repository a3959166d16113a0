/** Parses `<discover_datasets>` into a rule that the runner applies to the tool's output files. */
import { isAbsolute } from 'node:path';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import { compilePythonPattern } from '../parameters/python-pattern.js';
import type { DatasetDiscoveryRule } from '../tool.js';
import { parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';

/** Galaxy's predefined discovery patterns, by name. */
const NAMED_PATTERNS: Readonly<Record<string, string>> = {
  __default__: 'primary_DATASET_ID_(?P<designation>[^_]+)_(?P<visible>[^_]+)_(?P<ext>[^_]+)(_(?P<dbkey>[^_]+))?',
  __name__: '(?P<name>.*)',
  __designation__: '(?P<designation>.*)',
  __name_and_ext__: '(?P<name>.*)\\.(?P<ext>[^\\.]+)?',
  __designation_and_ext__: '(?P<designation>.*)\\.(?P<ext>[^\\._]+)?',
};

/** The dbkey value that makes discovered datasets inherit the inputs' genome build (the default). */
const INPUT_BUILD = '__input__';
/** Syntax of Galaxy's `sort_by` attribute, such as `reverse_numeric_name`. */
const SORT = /^(reverse_)?(?:(lexical|numeric)_)?(filename|name|designation|dbkey|ext)$/;

export function parseDiscoverDatasets(given: XmlElement, outer: { format: string }): DatasetDiscoveryRule {
  const { attributes } = given;
  const fromProvidedMetadata = parseXmlBoolean(attributes.from_provided_metadata, false);
  const written = attributes.pattern ?? '__default__';
  const pattern = NAMED_PATTERNS[written] ?? written;
  if (/^__\w+__$/.test(pattern))
    throw unsupportedFeatureError(`the pattern "${pattern}" of <discover_datasets>`, given);
  // Only validate the pattern here; the runner compiles it again with the dataset id substituted.
  compilePythonPattern(pattern, given);
  const directory = (attributes.directory ?? '').trim();
  if (isAbsolute(directory) || directory.split('/').includes('..')) {
    throw invalidWrapperError(`directory="${directory}" of <discover_datasets> is outside the working folder`, given);
  }
  const [, reverse, how, key = 'filename'] = sortOf(attributes.sort_by ?? 'filename', given);
  return {
    pattern,
    directory,
    recurse: parseXmlBoolean(attributes.recurse, false),
    matchRelativePath: parseXmlBoolean(attributes.match_relative_path, false),
    format: (attributes.format ?? attributes.ext ?? outer.format).trim(),
    visible: parseXmlBoolean(attributes.visible, false),
    assignPrimary: parseXmlBoolean(attributes.assign_primary_output, false),
    sortBy: key as DatasetDiscoveryRule['sortBy'],
    sortReverse: reverse !== undefined,
    sortNumeric: how === 'numeric',
    fromProvidedMetadata,
    ...(attributes.dbkey === undefined || attributes.dbkey === INPUT_BUILD ? {} : { genomeBuild: attributes.dbkey }),
  };
}

function sortOf(text: string, given: XmlElement): RegExpExecArray {
  const found = SORT.exec(text.trim());
  if (!found) throw invalidWrapperError(`sort_by="${text}" of <discover_datasets> is not valid`, given);
  return found;
}
