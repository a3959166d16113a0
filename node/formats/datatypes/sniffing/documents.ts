/** Sniffers for structured text: JSON, YAML, HTML, ontologies, models and program reports. */
import { parseDocument } from 'yaml';
import type { SniffedFileSample } from './sample.js';
import { firstWord, splitOnWhitespace } from './values.js';

export function isHtml(sample: SniffedFileSample): boolean {
  return sample.wholeLines.slice(0, 60).some((line) => firstWord(line).toLowerCase().includes('<html>'));
}

/** Whether the file is HTML that starts with a doctype or an `<html>` tag, which may have attributes. */
export function isHtmlPage(sample: SniffedFileSample): boolean {
  const start = sample.text.slice(0, 2000).trimStart();
  const body = start.startsWith('<!--') ? start.slice(start.indexOf('-->') + 3).trimStart() : start;
  return (
    /^<(?:!doctype\s+html|html)\b/i.test(body) || (body.startsWith('<?xml') && /<!doctype\s+html|<html\b/i.test(body))
  );
}

/** Whether the file is hOCR: OCR output in HTML. */
export function isHocr(sample: SniffedFileSample): boolean {
  const start = sample.text.slice(0, 10_000);
  return /<html\b/i.test(start) && /name=['"]ocr-system['"]|class=['"]ocr_page['"]/.test(start);
}

export const isJson = (sample: SniffedFileSample): boolean => sample.json !== undefined;

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Creates a sniffer for JSON that contains all of these substrings. */
const jsonWith =
  (...pieces: string[]) =>
  (sample: SniffedFileSample): boolean =>
    isJson(sample) && pieces.every((piece) => sample.text.includes(piece));

export function isJupyterNotebook(sample: SniffedFileSample): boolean {
  const value = sample.json?.value;
  if (value !== undefined)
    return isObject(value) && 'nbformat' in value && Object.keys(value.metadata ?? {}).length > 0;
  return jsonWith('"cell_type"', '"cells"')(sample);
}

export function isBiom1(sample: SniffedFileSample): boolean {
  if (!isJson(sample) || !sample.text.trimStart().startsWith('{')) return false;
  const at = sample.text.indexOf('"format"');
  return at >= 0 && /^"format"\s*:\s*"Biological\s*Observation\s*Matrix/.test(sample.text.slice(at, at + 200));
}

const beginning = (sample: SniffedFileSample) => sample.text.slice(0, 5000);

export function isImgtLibraryFile(sample: SniffedFileSample): boolean {
  const start = beginning(sample);
  return (
    isJson(sample) &&
    start.trimStart().startsWith('[') &&
    ['"taxonId"', '"anchorPoints"'].every((one) => start.includes(one))
  );
}

export function isGeoJson(sample: SniffedFileSample): boolean {
  const start = beginning(sample);
  const isShape = /Point|LineString|Polygon|GeometryCollection/.test(start);
  return isJson(sample) && isShape && ['type', 'geometry', 'coordinates'].every((word) => start.includes(word));
}

export const isJsonLd = (sample: SniffedFileSample): boolean =>
  jsonWith('"@id"')(sample) || jsonWith('"@context"')(sample);
export const isBcslTransitionSystem = jsonWith('"edges":', '"nodes":', '"ordering":', '"initial":');
export const isPithyaResult = jsonWith('"variables":', '"states":', '"parameter_values":', '"results":');
export const isSpectrumLibraryJson = jsonWith('"format_version"', '"attributes"', '"spectra"');
export const isSourmashSignature = jsonWith('sourmash_signature');

export function isCytoscapeJson(sample: SniffedFileSample): boolean {
  const value = sample.json?.value;
  const elements = isObject(value) ? (value.elements ?? value) : undefined;
  return isObject(elements) && Array.isArray(elements.nodes) && Array.isArray(elements.edges);
}

export function isVitessceConfigFile(sample: SniffedFileSample): boolean {
  const value = sample.json?.value;
  return isObject(value) && ['version', 'datasets', 'coordinationSpace', 'layout'].every((key) => key in value);
}

const YAML_CHARS = 50_000;
/** YAML parser options. Duplicate keys are allowed, as in Python, and checking for them takes quadratic time. */
const YAML_OPTIONS = {
  version: '1.1',
  schema: 'failsafe',
  stringKeys: false,
  uniqueKeys: false,
  prettyErrors: false,
  logLevel: 'silent',
} as const;

/** Whether the file, or the start of a large one, parses as a YAML mapping or list without errors. */
export function isYaml(sample: SniffedFileSample): boolean {
  const isLarge = sample.truncated || sample.size >= YAML_CHARS;
  const start = sample.text.slice(0, YAML_CHARS).trim();
  const text = isLarge ? start.slice(0, Math.max(start.lastIndexOf('\n'), 0)) : sample.text;
  // Skip the YAML parser if the text has no list or mapping syntax.
  if (!/^[ \t\ufeff]*(?:-(?:\s|$)|[[{?])|:(?:\s|$)/m.test(text)) return false;
  try {
    const document = parseDocument(text, YAML_OPTIONS);
    const items = (document.contents as { items?: unknown[] } | null)?.items;
    return document.errors.length === 0 && Array.isArray(items);
  } catch {
    return false;
  }
}

const TASKS =
  /^TASK ?: ?(?:SINGLEPOINT|BANDSTRUCTURE|GEOMETRYOPTIMI[ZS]ATION|MOLECULARDYNAMICS|OPTICS|(?:PHONON\+)?EFIELD|PHONON|TRANSITIONSTATESEARCH|MAGRES|ELNES|ELECTRONICSPECTROSCOPY)$/im;

export function isCastepParameters(sample: SniffedFileSample): boolean {
  return TASKS.test(sample.text) && isYaml(sample);
}

export function isCastepReport(sample: SniffedFileSample): boolean {
  const [frame = '', , title = ''] = sample.lines.slice(0, 3).map((line) => line.trim());
  return /^\+-{49}\+$/.test(frame) && /^\| {6}CCC {3}AA {4}SSS {2}TTTTT {2}EEEEE {2}PPPP {8}\|$/.test(title);
}

export function isCastepDensity(sample: SniffedFileSample): boolean {
  const lines = sample.lines.slice(0, 11).map((line) => line.trim());
  return lines[0] === 'BEGIN header' && (lines[9] ?? '').startsWith('END header: data is "<a b c> charge"');
}

export function isOboOntology(sample: SniffedFileSample): boolean {
  if (!sample.startsWith('format-version:')) return false;
  return sample.lines.some(
    (line, index) => /^\s*\[.*\]\s*$/.test(line.slice(0, 200)) && sample.lines[index + 1]?.startsWith('id:'),
  );
}

export function isArff(sample: SniffedFileSample): boolean {
  const words = sample.lines.slice(0, 1000).map((line) => line.trim().slice(0, 20).toUpperCase());
  const data = words.findIndex((word) => word.startsWith('@DATA'));
  const has = (start: string) => words.slice(0, data).some((word) => word.startsWith(start));
  return data >= 0 && has('@RELATION') && has('@ATTRIBUTE');
}

const containsAll =
  (...pieces: string[]) =>
  ({ text }: SniffedFileSample): boolean =>
    pieces.every((piece) => text.includes(piece));

export const isStormModelCheckerSample = containsAll('Storm-pars', 'Result (initial states)');
export const isStormModelCheckerResult = containsAll('Storm ', 'Result (for initial states)');
export const isCtlModelCheckerResult = containsAll('Result:', 'Number of satisfying states:');
export const isPithyaModel = containsAll('VARS', 'EQ', 'THRES');

export function isPithyaProperty({ text }: SniffedFileSample): boolean {
  return /:\?[a-zA-Z0-9_]+ *=/.test(text);
}

export function isBcslModel({ text }: SniffedFileSample): boolean {
  return /^#! (?:rules|inits|definitions)/m.test(text);
}

/** Whether the file is a Praat TextGrid speech annotation. */
export function isPraatTextGrid(sample: SniffedFileSample): boolean {
  return sample.lines[0] === 'File type = "ooTextFile"' && sample.lines[1] === 'Object class = "TextGrid"';
}

const PARTITUR = ['LHD', 'REP', 'SNB', 'SAM', 'SBF', 'SSB', 'NCH', 'SPN', 'LBD'];
const PARTITUR_MORE = /^(?:FIL|TYP|DBN|VOL|DIR|SRC|BEG|END|RED|RET|RCC|CMT|SPI|PCF|PCN|EXP|SYS|DAT|SPA|MAO|GPO|SAO)$/;

export function isBasPartiturFile(sample: SniffedFileSample): boolean {
  const keys = sample.rows({ separator: ':', most: 40 }).map(([key = '']) => key);
  const end = keys.indexOf('LBD');
  const head = keys.slice(0, end < 0 ? undefined : end + 1);
  return (
    PARTITUR.every((key) => head.includes(key)) &&
    head.every((key) => PARTITUR.includes(key) || PARTITUR_MORE.test(key))
  );
}

/** Whether the file is input for FEFF, which computes X-ray spectra. */
export function isFeffInput(sample: SniffedFileSample): boolean {
  if (sample.startsWith('* This FEFF.inp file generated by pymatgen')) return true;
  if (!sample.mentions('POTENTIALS', 'ATOMS')) return false;
  const at = sample.wholeLines.findIndex((line) => /^\s*(?:POTENTIALS|ATOMS)\s*$/.test(line.slice(0, 100)));
  const next = sample.wholeLines[at + 1]?.trim() ?? '';
  const names = at >= 0 && next.startsWith('*') ? splitOnWhitespace(next.slice(1)) : [];
  if (sample.wholeLines[at]?.trim() === 'ATOMS') return names.slice(0, 4).join(' ') === 'x y z ipot';
  return /^(?:potential-index|ipot)$/.test(names[0] ?? '') && names[1] === 'Z';
}

const TECHNIQUES = /^(?:AES|EDX|FABMS|ISS|MALDI|MAPS|RBS|SIMS|SNMS|XPS)(?:-(?:DEPTH|EM|MAPPING|AREA))?$/;

/** Whether the file contains VAMAS surface analysis data (ISO 14976). */
export function isVamas(sample: SniffedFileSample): boolean {
  const head = sample.filledLines(8);
  return head.length >= 5 && /vamas/i.test(head[0] ?? '') && head.some((line) => TECHNIQUES.test(line));
}

/** Whether the file is a Glimmer interpolated context model, which has a text header before its binary data. */
export function isGlimmerModel(sample: SniffedFileSample): boolean {
  const start = sample.text.slice(0, 100);
  return ['>ver = ', 'len = ', 'depth = ', 'periodicity =', 'nodes = '].every((word) => start.includes(word));
}

/** Whether the file is in the STAR format used by Relion: `data_` blocks of names and values. */
export function isRelionStar(sample: SniffedFileSample): boolean {
  if (!sample.mentions('data_')) return false;
  const start = sample.wholeLines.findIndex((line) => line.trimStart().startsWith('data_'));
  const next = sample.wholeLines.slice(start).find((line) => !/^\s*(?:data_|$)/.test(line)) ?? '';
  return start >= 0 && /^\s*(?:loop_|_)/.test(next);
}

export const createTextPrefixSniffer =
  (text: string) =>
  (sample: SniffedFileSample): boolean =>
    sample.startsWith(text);

export function isNexusPhylogenyFile(sample: SniffedFileSample): boolean {
  return sample.text.slice(0, 6).toUpperCase() === '#NEXUS';
}

export function isStockholmAlignment({ text }: SniffedFileSample): boolean {
  return /#\s{1,20}STOCKHOLM\s{1,20}1\.0/.test(text);
}

export function isMascotResultFile(sample: SniffedFileSample): boolean {
  return sample.lines.slice(0, 12).includes('MIME-Version: 1.0 (Generated by Mascot version 1.0)');
}
