/** XML and its many kinds, and triples of linked data. */
import type { Sample } from './sample.js';

export function isXml(sample: Sample): boolean {
  return sample.startsWith('<?xml ');
}

/** XML in which this element is the first, in any namespace. */
export const rooted = (names: string) => {
  const pattern = new RegExp(`^<(?:\\w*:)?(?:${names})`);
  return (sample: Sample): boolean => pattern.test(firstElement(sample));
};

/** The same where something may stand before it on its line. */
export const rootedInLine = (names: string) => {
  const pattern = new RegExp(`<(?:\\w*:)?(?:${names})`);
  return (sample: Sample): boolean => pattern.test(firstElement(sample).slice(0, 10_000));
};

function firstElement(sample: Sample): string {
  return sample.lines.find((line) => !line.trimStart().startsWith('<?'))?.trim() ?? '';
}

const holding =
  (pattern: RegExp) =>
  ({ text }: Sample): boolean =>
    pattern.test(text);

export const isOwl = holding(/<owl:/);
export const isSbml = holding(/<sbml/);
export const isSbol = holding(/https?:\/\/[w.]{0,20}sbols?.org\/v\d#/);
export const isDeepZoom = holding(/<(?:collection|image)/i);
export const isPhyloxml = rooted('phyloxml');

export function isRdf({ text }: Sample): boolean {
  const [, prefix] = /xmlns:([^=\s]{1,100})="http:\/\/www\.w3\.org\/1999\/02\/22-rdf-syntax-ns#"/.exec(text) ?? [];
  return prefix !== undefined && text.includes(`${prefix}:RDF`);
}

export function isBlastXml(sample: Sample): boolean {
  const [declaration, type = '', root] = sample.lines.slice(0, 3).map((line) => line.trim());
  return (
    declaration === '<?xml version="1.0"?>' &&
    type.startsWith('<!DOCTYPE BlastOutput PUBLIC') &&
    root === '<BlastOutput>'
  );
}

export function isGifti(sample: Sample): boolean {
  const [declaration = '', second = '', third = ''] = sample.lines.slice(0, 3).map((line) => line.trim());
  return (
    declaration.startsWith('<?xml version="1.0"') &&
    (second.startsWith('<!DOCTYPE GIFTI') || third.startsWith('<GIFTI'))
  );
}

export function isCml({ text }: Sample): boolean {
  return text.includes('<?xml version="1.0"?>') && text.includes('http://www.xml-cml.org/schema');
}

export function isSvg(sample: Sample): boolean {
  const start = sample.text.slice(0, 2000);
  return /^\s*<svg\b/.test(start) || (isXml(sample) && /<svg\b/.test(start));
}

/** Brackets hold at most so much: an opening one alone is not looked after to the end of the text. */
export const isTurtle = holding(
  /@prefix\s{1,20}[^:\s]{0,100}:\s{1,20}<[^>]{0,1000}>\s\.|@base\s{1,20}<[^>]{0,1000}>\s\./,
);
export const isNTriples = holding(/<[^<>]{0,1000}>\s<[^<>]{0,1000}>\s<[^<>]{0,1000}>\s\./);

export const isAbbyy = (sample: Sample): boolean =>
  rooted('document')(sample) && sample.text.includes('abbyy.com/FineReader_xml');
