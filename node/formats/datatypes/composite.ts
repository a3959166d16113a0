/**
 * Galaxy's composite datatypes, which consist of several files with fixed names. The primary file of such a dataset is
 * an HTML page that lists them. No I/O.
 */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

export interface CompositeDatatypeFile {
  /** The file name, in which `%s` is replaced by the base name chosen at upload. */
  name: string;
  description: string;
  optional: boolean;
  isBinary: boolean;
  /** Whether the file is an archive, which is replaced by its contents. */
  isArchive?: true;
}

/**
 * The files of each composite datatype, as `NAME: description`. `?` after a name marks it optional, and `!` marks it as
 * text. The file `archive` is extracted.
 */
const TYPES: Record<string, string[]> = {
  velvet: ['Sequences!: Sequences', 'Roadmaps!: Roadmaps', 'Log!?: Log'],
  imzml: ['imzml!: The metadata', 'ibd: The mass spectra'],
  wiff: ['wiff: The wiff file', 'wiff_scan?: The scans'],
  wiff2: ['wiff2: The wiff2 file', 'wiff_scan?: The scans'],
  splib: ['library.splib!: Spectra', 'library.spidx!: Index of the spectra', 'library.pepidx!: Index of the peptides'],
  analyze75: ['hdr: The header', 'img: The image', 't2m?: The mass values'],
  'rdata.se': ['se.rds: The R object', 'assays.h5: The assays'],
  'isa-tab': ['archive: A zip or tar archive of the study'],
  'isa-json': ['archive: A zip or tar archive of the study'],
  shp: [
    'shapefile.shp: Geometry (shp)',
    'shapefile.shx: Index of the geometry (shx)',
    'shapefile.dbf: Attributes of the shapes (dbf)',
    'shapefile.prj!?: Projection (prj)',
    'shapefile.sbn?: Spatial index (sbn)',
    'shapefile.sbx?: Spatial index (sbx)',
    ...['fbn', 'fbx', 'ain', 'aih', 'atx', 'ixs', 'mxs'].map((kind) => `shapefile.${kind}?: Index (${kind})`),
    'shapefile.shp.xml!?: Metadata (xml)',
  ],
  lped: ['%s.ped!: Pedigree', '%s.map!: Map'],
  pbed: ['%s.bim!: Variants', '%s.bed: Genotypes', '%s.fam!: Families'],
  ldindep: ['%s.bim!: Variants', '%s.bed: Genotypes', '%s.fam!: Families'],
  affybatch: ['%s.pheno!: Phenotypes', '%s.affybatch: The R object'],
  eset: ['%s.pheno!: Phenotypes', '%s.eset: The R object'],
  malist: ['%s.pheno!: Phenotypes', '%s.malist: The R object'],
  fped: ['%s.fped!: Pedigree for FBAT'],
  pphe: ['%s.pphe!: Phenotypes for PLINK'],
  fphe: ['%s.fphe!: Phenotypes for FBAT'],
  phe: ['%s.phe!: Phenotypes'],
  eigenstratgeno: ['%s.eigenstratgeno!: Genotypes', '%s.ind!: Individuals', '%s.map!: Map'],
  eigenstratpca: ['%s.eigenstratpca!: Principal components'],
};

const KNOWN = new Map(Object.entries(TYPES).map(([extension, lines]) => [extension, lines.map(parsed)]));

/** Returns a composite datatype's files in upload form order, or undefined if the datatype is not composite. */
export function compositeFiles(extension: string): readonly CompositeDatatypeFile[] | undefined {
  return KNOWN.get(extension);
}

/** Datatypes that only tools create, and whose data is also in the extra files. */
const TOOL_MADE = /^(b?lastdb|spalndb|anvio_|bowtie_|bwa_|neostore)|^(trackhub|obfs|ludwig_model)$/;

const DIRECTORY = /^(directory|(ome_)?zarr|bwa_(mem2_)?index|egapx_local_cache|lexicmap_index|kmindex)$/;

/** Whether a datatype is a folder, which consists of only its extra files. */
export function isDirectoryDatatype(extension: string): boolean {
  return DIRECTORY.test(extension);
}

/** Whether a datatype's primary file is useless without the extra files. */
export function isCompositeDatatype(extension: string): boolean {
  return KNOWN.has(extension) || TOOL_MADE.test(extension) || isDirectoryDatatype(extension);
}

/** Returns the base name that Galaxy gives a composite dataset's files if the user chooses none. */
export function getDefaultBaseName(extension: string): string {
  return ['affybatch', 'eset', 'malist'].includes(extension) ? 'rexpression' : 'RgeneticsData';
}

function parsed(line: string): CompositeDatatypeFile {
  const [, name = '', marks = '', description = ''] = /^([^!?:]+)([!?]*): (.*)$/.exec(line) ?? [];
  return {
    name,
    description,
    optional: marks.includes('?'),
    isBinary: !marks.includes('!'),
    ...(name === 'archive' ? { isArchive: true } : {}),
  };
}

/**
 * Matches uploaded files to the files of a composite datatype, by extension and then by order. Returns a problem if
 * there are too many or a required one is missing.
 */
export function matchCompositeFiles(
  files: readonly CompositeDatatypeFile[],
  given: readonly string[],
  base: string,
): { names: string[] } | { problem: string } {
  if (given.length > files.length)
    return {
      problem: `it has at most ${files.length} ${files.length === 1 ? 'file' : 'files'}, but ${given.length} were given`,
    };
  const free = new Set(files);
  const chosen = given.map((name) => {
    const found = [...free].find((file) => getExtension(file.name) === getExtension(name));
    if (found) free.delete(found);
    return found;
  });
  const all = chosen.map((found) => {
    const file = found ?? ([...free][0] as CompositeDatatypeFile);
    free.delete(file);
    return file;
  });
  const missing = [...free].find(({ optional }) => !optional);
  if (missing !== undefined) return { problem: `its file "${missing.name.replace('%s', base)}" is missing` };
  return { names: all.map(({ name }) => name.replace('%s', () => base)) };
}

/** Whether the extension of `name` identifies one of a composite datatype's files. */
export function namesCompositeFile(files: readonly CompositeDatatypeFile[], name: string): boolean {
  return files.some((file) => getExtension(file.name) === getExtension(name));
}

function getExtension(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1).toLowerCase();
}

export function renderCompositeIndexPage(title: string, names: readonly string[]): string {
  const items = names.map(
    (name) => `<li><a href="${escapeHtml(encodeURIComponent(name))}">${escapeHtml(name)}</a></li>`,
  );
  return `<!DOCTYPE html>\n<html><head><title>${escapeHtml(title)}</title></head><body><ul>\n${items.join('\n')}\n</ul></body></html>\n`;
}
