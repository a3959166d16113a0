/** Sniffers for text formats of mass spectra and their search results. */
import type { SniffedFileSample } from './sample.js';
import { areStringListsEqual, isIntegerText, isNumber } from './values.js';

export function isMgf(sample: SniffedFileSample): boolean {
  return sample.lines.slice(0, 102).some((line) => line.trimEnd() === 'BEGIN IONS');
}

export function isMs2(sample: SniffedFileSample): boolean {
  if (!sample.mentions('H\tCreationDate')) return false;
  const end = sample.wholeLines.findIndex((line) => line.trim() !== '' && !line.startsWith('H\t'));
  const head = sample.wholeLines.slice(0, end < 0 ? undefined : end);
  return ['CreationDate', 'Extractor', 'ExtractorVersion', 'ExtractorOptions'].every((field) =>
    head.some((line) => line.startsWith(`H\t${field}`)),
  );
}

const begins =
  (first: string, second: string) =>
  ({ lines }: SniffedFileSample): boolean =>
    (lines[0]?.startsWith(first) ?? false) && (lines[1]?.startsWith(second) ?? false);

export const isMspSpectraFormat = begins('Name:', 'MW:');
export const isSplib = begins('Name:', 'LibID:');

export function isMzSpecLibFormat(sample: SniffedFileSample): boolean {
  return sample.startsWith('<mzSpecLib');
}

const SECTIONS = /^(?:PRH|PRT|PEH|PEP|PSH|PSM|SMH|SML|COM)$/;
const SECTIONS_2 = /^(?:SMH|SML|SFH|SMF|SEH|SME|COM)$/;

export function isMzTab(sample: SniffedFileSample): boolean {
  const found = metadata(sample, SECTIONS);
  if (!found?.get('mzTab-version')?.startsWith('1') || !found.has('description')) return false;
  const [mode = '', type = ''] = ['mzTab-mode', 'mzTab-type'].map((key) => found.get(key)?.toLowerCase());
  return /^(?:complete|summary)$/.test(mode) && /^(?:quantification|identification)$/.test(type);
}

export function isMzTab2(sample: SniffedFileSample): boolean {
  const found = metadata(sample, SECTIONS_2);
  return /^2(?:\.\d)?(?:\.\d)?-M$/.test(found?.get('mzTab-version') ?? '') && (found?.has('mzTab-ID') ?? false);
}

function metadata(sample: SniffedFileSample, sections: RegExp): Map<string, string> | undefined {
  const found = new Map<string, string>();
  for (const line of sample.wholeLines) {
    if (line.trim() === '') continue;
    const [section = '', key = '', value = ''] = line.split('\t', 3);
    if (section === 'MTD') found.set(key, value);
    else if (!sections.test(section)) return undefined;
  }
  return found;
}

const names = (sample: SniffedFileSample) =>
  (sample.lines[0] ?? '')
    .slice(0, 1000)
    .split('\t')
    .map((name) => name.trim());

const KROENIK = [
  ...['File', 'First Scan', 'Last Scan', 'Num of Scans', 'Charge', 'Monoisotopic Mass', 'Base Isotope Peak'],
  ...[
    'Best Intensity',
    'Summed Intensity',
    'First RTime',
    'Last RTime',
    'Best RTime',
    'Best Correlation',
    'Modifications',
  ],
];

export function isKroenikFormat(sample: SniffedFileSample): boolean {
  const row = (sample.lines[1] ?? '').split('\t');
  return (
    areStringListsEqual(names(sample), KROENIK) &&
    row.slice(1, 5).every(isIntegerText) &&
    row.slice(5, 13).every(isNumber)
  );
}

export function isPepList(sample: SniffedFileSample): boolean {
  return areStringListsEqual(names(sample), ['m/z', 'rt(min)', 'snr', 'charge', 'intensity']);
}

export function isPsms(sample: SniffedFileSample): boolean {
  return areStringListsEqual(names(sample), [
    'PSMId',
    'score',
    'q-value',
    'posterior_error_prob',
    'peptide',
    'proteinIds',
  ]);
}

const arePositive = (fields: readonly string[]) => fields.every((field) => isNumber(field) && Number(field) >= 0);

/** Whether the file is DTA2D: time, m/z and intensity columns below a header that gives their order. */
export function isDta2d(sample: SniffedFileSample): boolean {
  const head = sample.startsWith('#') ? (sample.wholeLines[0] ?? '').trim() : '';
  const separator = [' ', '\t'].find((char) => head.split(char).length === 3);
  if (separator === undefined) return false;
  const columns = head
    .replace(/^#{1,9}/, '')
    .split(separator)
    .map((name) => name.trim());
  const isNamed =
    columns.includes('MZ') && columns.includes('INT') && (columns.includes('MIN') || columns.includes('SEC'));
  const isPeak = (fields: readonly string[]) => fields.length === 3 && arePositive(fields);
  return isNamed && sample.wholeLines.slice(1).every((row) => isPeak(row.trim().split(separator)));
}

export function isEdtaFormat(sample: SniffedFileSample): boolean {
  const head = /^rt[ \t]/i.test(sample.text.slice(0, 3)) ? (sample.wholeLines[0] ?? '') : '';
  const separator = [' ', '\t'].find((char) => head.split(char).length >= 3);
  if (separator === undefined) return false;
  const [time, mass, intensity = '', charge, fifth] = head
    .split(separator)
    .map((name) => name.toLowerCase().replaceAll('/', ''));
  if (time !== 'rt' || mass !== 'mz' || !/^int(?:ensity)?$/.test(intensity)) return false;
  if (charge !== undefined && (charge !== 'charge' || fifth === undefined)) return false;
  return sample.wholeLines
    .slice(1)
    .every((row) => arePositive(row.split(separator).slice(0, charge === undefined ? 3 : 4)));
}
