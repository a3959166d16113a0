/** Sniffers for XML formats and linked data triples. */
import type { SniffedFileSample } from './sample.js';

export function isXml(sample: SniffedFileSample): boolean {
  return sample.startsWith('<?xml ');
}

/** Creates a sniffer for XML with one of these root elements, in any namespace. */
export const createXmlRootSniffer = (names: string) => {
  const pattern = new RegExp(`^<(?:\\w*:)?(?:${names})`);
  return (sample: SniffedFileSample): boolean => pattern.test(firstElement(sample));
};

/** Creates a sniffer for XML that has one of these elements anywhere on the first line after the declaration. */
export const createXmlFirstLineSniffer = (names: string) => {
  const pattern = new RegExp(`<(?:\\w*:)?(?:${names})`);
  return (sample: SniffedFileSample): boolean => pattern.test(firstElement(sample).slice(0, 10_000));
};

function firstElement(sample: SniffedFileSample): string {
  return sample.lines.find((line) => !line.trimStart().startsWith('<?'))?.trim() ?? '';
}

const matchPattern =
  (pattern: RegExp) =>
  ({ text }: SniffedFileSample): boolean =>
    pattern.test(text);

export const isOwl = matchPattern(/<owl:/);
export const isSbml = matchPattern(/<sbml/);
export const isSbol = matchPattern(/https?:\/\/[w.]{0,20}sbols?.org\/v\d#/);
export const isDeepZoom = matchPattern(/<(?:collection|image)/i);
export const isPhyloxml = createXmlRootSniffer('phyloxml');

export function isRdf({ text }: SniffedFileSample): boolean {
  const [, prefix] = /xmlns:([^=\s]{1,100})="http:\/\/www\.w3\.org\/1999\/02\/22-rdf-syntax-ns#"/.exec(text) ?? [];
  return prefix !== undefined && text.includes(`${prefix}:RDF`);
}

export function isBlastXml(sample: SniffedFileSample): boolean {
  const [declaration, type = '', root] = sample.lines.slice(0, 3).map((line) => line.trim());
  return (
    declaration === '<?xml version="1.0"?>' &&
    type.startsWith('<!DOCTYPE BlastOutput PUBLIC') &&
    root === '<BlastOutput>'
  );
}

export function isGifti(sample: SniffedFileSample): boolean {
  const [declaration = '', second = '', third = ''] = sample.lines.slice(0, 3).map((line) => line.trim());
  return (
    declaration.startsWith('<?xml version="1.0"') &&
    (second.startsWith('<!DOCTYPE GIFTI') || third.startsWith('<GIFTI'))
  );
}

export function isCml({ text }: SniffedFileSample): boolean {
  return text.includes('<?xml version="1.0"?>') && text.includes('http://www.xml-cml.org/schema');
}

export function isSvg(sample: SniffedFileSample): boolean {
  const start = sample.text.slice(0, 2000);
  return /^\s*<svg\b/.test(start) || (isXml(sample) && /<svg\b/.test(start));
}

/** Whether the file is Turtle. Repetitions are limited, so that an unclosed bracket does not scan the whole text. */
export const isTurtle = matchPattern(
  /@prefix\s{1,20}[^:\s]{0,100}:\s{1,20}<[^>]{0,1000}>\s\.|@base\s{1,20}<[^>]{0,1000}>\s\./,
);
export const isNTriples = matchPattern(/<[^<>]{0,1000}>\s<[^<>]{0,1000}>\s<[^<>]{0,1000}>\s\./);

export const isAbbyy = (sample: SniffedFileSample): boolean =>
  createXmlRootSniffer('document')(sample) && sample.text.includes('abbyy.com/FineReader_xml');
