/** Lists the files that a job of Galaxy's tool `export_remote` writes, under the names that Galaxy gives them. No I/O. */
import { type DatasetPrimaryFile, getPrimaryFile } from '../../../protocol/account/entries.js';
import type { JsonValue } from '../../../protocol/account/entry.js';
import { getPathBesideDataset } from '../../data/datasets/archive-paths.js';
import { isLargeMetadataFile } from '../../data/datasets/large-metadata.js';
import { exportErrors } from '../../data/exports/errors.js';
import { getEffectiveExtension } from '../../toolbox/dataset-attributes.js';
import { isObject, parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import type {
  ExpandedJobParameters,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';

export interface JobFileToExport {
  path: string;
  /** The dataset's name. */
  name: string;
  file: DatasetPrimaryFile;
}

interface NamedDataset {
  /** The path without the datatype's extension. */
  stem: string;
  ending: string;
  dataset: ToolInputDataset;
}

const NAME_CHARS_MAX = 255;

/** @throws `exports/bad-name`, `exports/no-data` */
export function listJobExportFiles(job: ExpandedJobParameters, context: ToolParameterDataLookup): JobFileToExport[] {
  const files = nameDatasets(job, context).flatMap((named) =>
    filesOf(named, job.state.include_metadata_files === true),
  );
  const paths = new Set<string>();
  for (const { path } of files) {
    if (path.split('/').some((part) => part === '' || part === '.' || part === '..'))
      throw exportErrors('bad-name', { name: path, reason: 'a part of it is empty or consists of dots' });
    if (paths.has(path)) throw exportErrors('bad-name', { name: path, reason: 'another file has the same name' });
    paths.add(path);
  }
  return files;
}

function nameDatasets({ state, inputs }: ExpandedJobParameters, context: ToolParameterDataLookup): NamedDataset[] {
  const choice = isObject(state.export_type) ? state.export_type : {};
  const keepsSlashes = state.invalid_chars !== '/';
  const byType = (folders: string[], name: string, dataset: ToolInputDataset, alias?: string): NamedDataset => {
    const extension = alias ?? getEffectiveExtension(dataset);
    const charsMax = NAME_CHARS_MAX - 1 - extension.length;
    const stem = [...folders, name].map((part) => toFileName(part, keepsSlashes, charsMax)).join('/');
    return { stem, ending: `.${extension}`, dataset };
  };
  const walk = (elements: readonly ToolInputCollectionElement[], folders: string[]): NamedDataset[] =>
    elements.flatMap((one) => {
      if (!('dataset' in one)) return walk(one.elements, [...folders, one.identifier]);
      const alias = getEffectiveExtension(one.dataset) === 'vcf_bgzip' ? 'vcf.gz' : undefined;
      return [byType(folders, one.identifier, one.dataset, alias)];
    });
  const given = (path: string) => inputs[`export_type|${path}`] ?? [];
  const found = <T>(item: T | undefined): T => {
    if (item === undefined) throw exportErrors('no-data', { what: 'An input', reason: 'it no longer exists' });
    return item;
  };

  if (choice.export_type_selector === 'datasets_named') {
    return (Array.isArray(choice.datasets) ? choice.datasets : []).map((row, index) => ({
      stem: toFileName(String((isObject(row) && row.name) || ''), true, NAME_CHARS_MAX),
      ending: '',
      dataset: found(context.dataset(given(`datasets_${index}|infile`)[0]?.id ?? '')),
    }));
  }
  const identifiers = indexIdentifiers(choice.infiles);
  return [...given('infiles'), ...given('incollection')].flatMap(({ kind, id }) => {
    if (kind === 'dataset') {
      const dataset = found(context.dataset(id));
      return [byType([], identifiers.get(id) ?? dataset.record.name, dataset)];
    }
    const { name, tree, elements } = found(context.collection(id));
    return walk(tree ?? elements, choice.include_collection_name === true ? [name] : []);
  });
}

/** Returns the element identifiers of the datasets that came out of a collection. */
function indexIdentifiers(value: JsonValue | undefined): Map<string, string | undefined> {
  const read = parseDataReferences(value);
  return new Map(
    ('references' in read ? read.references : []).map(({ id, elementIdentifier }) => [id, elementIdentifier]),
  );
}

function toFileName(name: string, keepsSlashes: boolean, charsMax: number): string {
  const plain = name.replaceAll('\0', '').replace(/^\.+/, '');
  const chars = [...(keepsSlashes ? plain : plain.replaceAll('/', '_'))];
  return chars.length > charsMax ? `${chars.slice(0, charsMax - 2).join('')}..` : chars.join('');
}

/** Galaxy leaves out the extra files of a composite dataset, without which it is useless. They go into `STEM_files/`. */
function filesOf({ stem, ending, dataset }: NamedDataset, hasIndexes: boolean): JobFileToExport[] {
  const { name } = dataset.record;
  const primary = getPrimaryFile(dataset.content);
  if (primary === undefined) throw exportErrors('no-data', { what: `"${name}"`, reason: 'it has no content' });
  const others = (dataset.content?.files ?? []).filter(
    (file) => file.role === 'extra' || (file.role === 'metadata' && hasIndexes && !isLargeMetadataFile(file)),
  );
  return [
    { path: stem + ending, name, file: primary },
    ...others.map(({ role, path, blob, size }) => ({
      path: role === 'extra' ? `${stem}_files/${path}` : getPathBesideDataset(stem + ending, path),
      name,
      file: { id: blob, size },
    })),
  ];
}
