/** Sniffers for text formats of molecules and crystals. */
import type { SniffedFileSample } from './sample.js';
import { isIntegerText, isNumber, splitOnWhitespace } from './values.js';

const ELEMENTS = new Set(
  (
    'Ac Ag Al Am Ar As At Au Ba Be Bh Bi Bk Br Ca Cd Ce Cf Cl Cm Co Cr Cs Cu Db Ds Dy Er Es Eu Fe Fm Fr Ga Gd Ge He Hf Hg ' +
    'Ho Hs In Ir Kr La Li Lr Lu Md Mg Mn Mo Mt Na Nb Nd Ne Ni No Np Os Pa Pb Pd Pm Po Pr Pt Pu Ra Rb Re Rf Rg Rh Rn Ru Sb ' +
    'Sc Se Sg Si Sm Sn Sr Ta Tb Tc Te Th Ti Tl Tm Xe Yb Zn Zr B C F H I K N O P S U V W Y'
  ).split(' '),
);

export function isSdf(sample: SniffedFileSample): boolean {
  const lines = sample.wholeLines.slice(0, 10_000);
  const counts = lines[3] ?? '';
  if (counts.length !== 39 || !/ V[23]000$/.test(counts)) return false;
  const end = lines.indexOf('M  END', 4);
  return end >= 0 && lines.indexOf('$$$$', end) >= 0;
}

export function isMol2(sample: SniffedFileSample): boolean {
  return sample.wholeLines.slice(0, 60).includes('@<TRIPOS>MOLECULE');
}

export function isMolecularFingerprintFile(sample: SniffedFileSample): boolean {
  return sample.lines[0]?.split('\t')[0]?.trim() === '#FPS1';
}

export function isInchi(sample: SniffedFileSample): boolean {
  const lines = sample.wholeLines.slice(0, 10);
  return lines.length > 0 && lines.every((line) => line.startsWith('InChI='));
}

/** Creates a sniffer that requires all of these record types near the start of the file. */
const withRecords =
  (...records: string[]) =>
  (sample: SniffedFileSample): boolean => {
    const found = new Set(sample.rows({ separator: ' ', most: 300 }).map(([record]) => record?.trim()));
    return records.every((record) => found.has(record));
  };

export const isPdb = withRecords('HEADER', 'TITLE', 'COMPND', 'SOURCE', 'KEYWDS', 'EXPDTA');
export const isPdbqt = withRecords('REMARK', 'ROOT', 'ENDROOT', 'BRANCH', 'TORSDOF');

const UNSIGNED = /^[-+]?(?:\d*\.\d+|\d+)$/;

/** Whether the file is PQR: PDB with charges and radii in place of the occupancy. */
export function isPqr(sample: SniffedFileSample): boolean {
  const lines = sample.wholeLines.slice(0, 3000);
  const atom = lines.findIndex((line) => /^\s*(?:ATOM|HETATM)\s/.test(line) && isChargedAtom(splitOnWhitespace(line)));
  return lines.slice(0, Math.max(atom, 0)).some((line) => /^\s*REMARK\s(?! {2}5)/.test(line));
}

function isChargedAtom([record = '', number = '', ...row]: readonly string[]): boolean {
  if (!/^(?:ATOM|HETATM)$/.test(record) || !/^\d+$/.test(number)) return false;
  const [name = '', residue = '', chain = ''] = row;
  const values = row.slice(/^[A-Z]$/.test(chain) ? 3 : 2);
  return (
    [name, residue].every((one) => /^[A-Z0-9]+$/.test(one)) &&
    values.length >= 6 &&
    values.slice(0, 5).every((one) => UNSIGNED.test(one))
  );
}

export function isCastepCell(sample: SniffedFileSample): boolean {
  if (!/%endblock/i.test(sample.text)) return false;
  const lines = sample.wholeLines.map((line) => line.slice(0, 9).toLowerCase());
  const start = lines.findIndex((line) => line.startsWith('%block'));
  return start >= 0 && lines.slice(start + 1).some((line) => line === '%endblock');
}

export function isCif(sample: SniffedFileSample): boolean {
  if (sample.startsWith('#\\#CIF_')) return true;
  const first = sample.wholeLines.find((line) => !line.startsWith('#'));
  // Blank lines are not skipped: the first non-comment line must start the data block.
  return (first?.startsWith('data_') ?? false) && sample.text.includes('_atom_site_fract_');
}

export function isExtendedXyz(sample: SniffedFileSample): boolean {
  return /Properties="?[a-zA-Z0-9:]/.test(sample.wholeLines[1] ?? '');
}

/** Whether the file is XYZ: frames with an atom count, a comment, and the coordinates of each atom. */
export function isXyz(sample: SniffedFileSample): boolean {
  const lines = sample.wholeLines;
  let end = lines.length;
  while (end > 0 && lines[end - 1]?.trim() === '') end--;
  let frames = 0;
  for (let at = 0; at < end; frames++) {
    if (!isIntegerText(lines[at])) return false;
    const last = at + 2 + Math.max(Number(lines[at]), 0);
    if (!lines.slice(at + 2, Math.min(last, end)).every(isAtom)) return false;
    if (last > end && frames === 0) return false;
    at = last;
  }
  return frames > 0;
}

function isAtom(line: string): boolean {
  const [symbol = '', ...place] = splitOnWhitespace(line);
  return (
    ELEMENTS.has(symbol.charAt(0).toUpperCase() + symbol.slice(1).toLowerCase()) && place.slice(0, 3).every(isNumber)
  );
}

export function isMagres(sample: SniffedFileSample): boolean {
  return sample.startsWith('#$magres-abinitio-v');
}

const GRO_ATOM = /^[\d ]{5}[a-zA-Z\d ]{10}[\d ]{5}(?:[\d -]{4}\.\d{3}){3}/;

/** Whether the file is a GROMACS structure, which has fixed-width columns. */
export function isGro(sample: SniffedFileSample): boolean {
  const lines = sample.wholeLines.slice(0, 300);
  return lines.length > 1 && isIntegerText(lines[1]) && lines.slice(2, -1).every((line) => GRO_ATOM.test(line));
}
