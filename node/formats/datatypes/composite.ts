/**
 * Datatypes that are several files under names that their tools expect, as Galaxy's registry has them. Such a dataset is a
 * page that lists them, with the files beside it. Pure.
 */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

export interface CompositeFile {
  /** `%s` stands for the base name, which whoever uploads may choose. */
  name: string;
  description: string;
  optional: boolean;
  isBinary: boolean;
}

/** `NAME: description`; `?` behind a name: it may be missing; `!`: it is text. */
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

/** In the order in which they are asked for; undefined: the datatype is one file. */
export function compositeFiles(extension: string): readonly CompositeFile[] | undefined {
  return KNOWN.get(extension);
}

function parsed(line: string): CompositeFile {
  const [, name = '', marks = '', description = ''] = /^([^!?:]+)([!?]*): (.*)$/.exec(line) ?? [];
  return { name, description, optional: marks.includes('?'), isBinary: !marks.includes('!') };
}

/**
 * Which of its files each of those given is: by the ending of its name, else in order. A sentence when there are too many, or
 * one is missing.
 */
export function assignFiles(
  files: readonly CompositeFile[],
  given: readonly string[],
  base: string,
): { names: string[] } | { problem: string } {
  if (given.length > files.length) return { problem: `it has ${files.length} files, and ${given.length} were named` };
  const free = new Set(files);
  const chosen = given.map((name) => {
    const found = [...free].find((file) => endingOf(file.name) === endingOf(name));
    if (found) free.delete(found);
    return found;
  });
  const all = chosen.map((found) => {
    const file = found ?? ([...free][0] as CompositeFile);
    free.delete(file);
    return file;
  });
  const missing = [...free].find(({ optional }) => !optional);
  if (missing !== undefined) return { problem: `its file "${missing.name.replace('%s', base)}" is missing` };
  return { names: all.map(({ name }) => name.replace('%s', () => base)) };
}

function endingOf(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1).toLowerCase();
}

export function compositePage(title: string, names: readonly string[]): string {
  const items = names.map(
    (name) => `<li><a href="${escapeHtml(encodeURIComponent(name))}">${escapeHtml(name)}</a></li>`,
  );
  return `<!DOCTYPE html>\n<html><head><title>${escapeHtml(title)}</title></head><body><ul>\n${items.join('\n')}\n</ul></body></html>\n`;
}
