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
}

/**
 * The files of each composite datatype, as `NAME: description`. `?` after a name marks it optional, and `!` marks it as
 * text.
 */
const TYPES: Record<string, string[]> = {
  velvet: ['Sequences!: Sequences', 'Roadmaps!: Roadmaps', 'Log!?: Log'],
  imzml: ['imzml!: The metadata', 'ibd: The mass spectra'],
  wiff: ['wiff: The wiff file', 'wiff_scan?: The scans'],
  shp: [
    'shapefile.shp: Geometry (shp)',
    'shapefile.shx: Index of the geometry (shx)',
    'shapefile.dbf: Attributes of the shapes (dbf)',
    'shapefile.prj!?: Projection (prj)',
    'shapefile.sbn?: Spatial index (sbn)',
    'shapefile.sbx?: Spatial index (sbx)',
  ],
  lped: ['%s.ped: Pedigree', '%s.map: Map'],
  pbed: ['%s.bim: Variants', '%s.bed: Genotypes', '%s.fam: Families'],
  fped: ['%s.fped!: Pedigree for FBAT'],
  pphe: ['%s.pphe!: Phenotypes for PLINK'],
  fphe: ['%s.fphe!: Phenotypes for FBAT'],
  phe: ['%s.phe!: Phenotypes'],
  eigenstratgeno: ['%s.eigenstratgeno: Genotypes', '%s.ind: Individuals', '%s.map: Map'],
  eigenstratpca: ['%s.eigenstratpca!: Principal components'],
};

const KNOWN = new Map(Object.entries(TYPES).map(([extension, lines]) => [extension, lines.map(parsed)]));

/** Returns a composite datatype's files in upload form order, or undefined if the datatype is not composite. */
export function compositeFiles(extension: string): readonly CompositeDatatypeFile[] | undefined {
  return KNOWN.get(extension);
}

function parsed(line: string): CompositeDatatypeFile {
  const [, name = '', marks = '', description = ''] = /^([^!?:]+)([!?]*): (.*)$/.exec(line) ?? [];
  return { name, description, optional: marks.includes('?'), isBinary: !marks.includes('!') };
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

function getExtension(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1).toLowerCase();
}

export function renderCompositeIndexPage(title: string, names: readonly string[]): string {
  const items = names.map(
    (name) => `<li><a href="${escapeHtml(encodeURIComponent(name))}">${escapeHtml(name)}</a></li>`,
  );
  return `<!DOCTYPE html>\n<html><head><title>${escapeHtml(title)}</title></head><body><ul>\n${items.join('\n')}\n</ul></body></html>\n`;
}
