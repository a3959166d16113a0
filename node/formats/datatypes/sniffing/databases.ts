/** Sniffers for HDF5 and SQLite formats, based on their top-level groups, attributes and tables. */
import type { Hdf5TopLevel, SniffedFileSample } from './sample.js';

export const createHdf5ChildrenSniffer =
  (...children: string[]) =>
  ({ tree }: SniffedFileSample): boolean =>
    tree !== undefined && children.every((child) => tree.children.includes(child));

export function isLoom(sample: SniffedFileSample): boolean {
  return (
    (sample.tree?.attributes.has('LOOM_SPEC_VERSION') ?? false) ||
    createHdf5ChildrenSniffer('matrix', 'row_attrs', 'col_attrs')(sample)
  );
}

export function isBiom2({ tree }: SniffedFileSample): boolean {
  const fields = ['id', 'format-url', 'type', 'generated-by', 'creation-date', 'nnz', 'shape'];
  return tree !== undefined && fields.every((field) => tree.attributes.has(field));
}

type Top = Pick<Hdf5TopLevel, 'children' | 'attributes'>;

function isContactMap(top: Top | undefined): boolean {
  if (top === undefined) return false;
  const isCooler =
    top.attributes.get('format') === 'HDF5::Cooler' ||
    top.attributes.get('format-url') === 'https://github.com/mirnylab/cooler';
  return isCooler && ['chroms', 'bins', 'pixels', 'indexes'].every((child) => top.children.includes(child));
}

export const isCoolerFile = ({ tree }: SniffedFileSample): boolean => isContactMap(tree);
export const isMultiCoolerFile = ({ tree }: SniffedFileSample): boolean =>
  isContactMap(tree?.groups.get('resolutions'));

export function isGalaxyMlModel(sample: SniffedFileSample): boolean {
  const url = sample.tree?.attributes.get('-URL-');
  return createHdf5ChildrenSniffer('-model_config-')(sample) && url === 'https://github.com/goeckslab/Galaxy-ML';
}

export function isHexrdMaterials({ tree }: SniffedFileSample): boolean {
  const fields = ['AtomData', 'Atomtypes', 'CrystalSystem', 'LatticeParameters'];
  return [...(tree?.groups.values() ?? [])].some(({ children }) => fields.every((field) => children.includes(field)));
}

export function isNetcdf4({ tree }: SniffedFileSample): boolean {
  return tree?.attributes.has('_NCProperties') ?? false;
}

export function isNexusXps({ tree }: SniffedFileSample): boolean {
  return [...(tree?.groups.values() ?? [])].some(({ attributes, children }) => {
    return (
      attributes.get('NX_class') === 'NXentry' &&
      children.includes('definition') &&
      attributes.get('definition') === 'NXxps'
    );
  });
}

export const createSqliteTablesSniffer =
  (...names: string[]) =>
  ({ tables }: SniffedFileSample): boolean =>
    tables !== undefined && names.every((name) => tables.has(name));

const PEPTIDES = [
  ...[
    'COMPOUND',
    'PEPTIDE',
    'PEPTIDE_PROTEIN_MAPPING',
    'PRECURSOR',
    'PRECURSOR_COMPOUND_MAPPING',
    'PROTEIN',
    'TRANSITION',
  ],
  ...['PRECURSOR_PEPTIDE_MAPPING', 'TRANSITION_PEPTIDE_MAPPING', 'TRANSITION_PRECURSOR_MAPPING'],
];
const FEATURES = ['FEATURE', 'FEATURE_MS1', 'FEATURE_MS2', 'FEATURE_TRANSITION', 'RUN'];

export const isOpenSwathResultFile = createSqliteTablesSniffer(...PEPTIDES, ...FEATURES);
export const isPeptideQueryDatabase = (sample: SniffedFileSample): boolean =>
  createSqliteTablesSniffer(...PEPTIDES)(sample) && !createSqliteTablesSniffer(...FEATURES)(sample);

/** Whether the database is a chromatogram library (elib): a spectral library that also contains peptide scores. */
export function isChromatogramLibrary(sample: SniffedFileSample): boolean {
  const scores = [
    'fragmentquants',
    'peptidelocalizations',
    'peptidequants',
    'peptidescores',
    'proteinscores',
    'retentiontimes',
  ];
  return (
    createSqliteTablesSniffer('entries', 'metadata', 'peptidetoprotein', ...scores)(sample) &&
    sample.tables?.get('peptidescores') === true
  );
}
