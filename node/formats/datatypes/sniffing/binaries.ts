/** Sniffers for binary formats, mostly by magic bytes. */
import type { SniffedFileSample } from './sample.js';
import { isIntegerText } from './values.js';

/** Creates a sniffer that matches magic bytes, given in hexadecimal, at an offset. */
const matchHex =
  (hex: string, offset = 0) =>
  (sample: SniffedFileSample): boolean => {
    const bytes = Buffer.from(hex, 'hex');
    return sample.bytes.subarray(offset, offset + bytes.length).equals(bytes);
  };

const matchText =
  (text: string, offset = 0) =>
  (sample: SniffedFileSample): boolean =>
    sample.has(offset, text);

const either =
  (...tests: ((sample: SniffedFileSample) => boolean)[]) =>
  (sample: SniffedFileSample): boolean =>
    tests.some((test) => test(sample));

export const MAGIC_BYTE_SNIFFERS = {
  jp2: matchHex('0000000c6a5020200d0a870a'),
  twobit: either(matchHex('1a412743'), matchHex('4327411a')),
  hic: matchText('HIC\0'),
  cram: matchText('CRAM'),
  sff: matchText('.sff'),
  sra: matchText('NCBI.sra'),
  netcdf: matchText('CDF'),
  daa: matchHex('6be33e6d47530e3c'),
  rma6: matchHex('000003f600000006'),
  dmnd: matchHex('6d18ee15a4f84a02'),
  parquet: matchText('PAR1'),
  bref3: matchHex('7a8874f400156272'),
  idat: matchText('IDAT'),
  trr: matchHex('000007c9'),
  xtc: matchHex('000007cb'),
  cpt: matchHex('00029f29'),
  edr: matchHex('ffff26fd'),
  dcd: either(matchText('CORD', 4), matchText('CORD', 8)),
  vel: either(matchText('VELD', 4), matchText('VELD', 8)),
  npy: matchHex('934e554d5059'),
  pretext: matchText('pstm'),
  hdt: matchText('$HDT'),
  fits: matchText('SIMPLE  ='),
  pdf: matchText('%PDF'),
  jpg: matchHex('ffd8ff'),
  png: matchHex('89504e470d0a1a0a'),
  tiff: either(matchText('II*\0'), matchText('MM\0*'), matchText('II+\0'), matchText('MM\0+')),
  dcm: matchText('DICM', 128),
  bmp: matchText('BM'),
  gif: either(matchText('GIF87a'), matchText('GIF89a')),
  im: matchText('Image type: '),
  pcd: matchText('PCD_', 2048),
  psd: matchText('8BPS'),
  ppm: (sample: SniffedFileSample): boolean => /^P[4-6]\s/.test(sample.bytes.toString('latin1', 0, 3)),
  pcx: (sample: SniffedFileSample): boolean =>
    sample.bytes[0] === 10 && [0, 2, 3, 5].includes(sample.bytes[1] ?? 1) && sample.bytes[2] === 1,
  nii1: matchText('n+1\0', 344),
  nii2: either(matchText('n+2\0', 4), matchText('ni2\0', 4)),
  wav: matchText('WAVE', 8),
  mp4: either(matchText('ftypisom', 4), matchText('ftypmp42', 4), matchText('ftypMSNV', 4)),
  m4a: matchText('ftypM4A', 4),
  flv: matchText('FLV'),
  ogg: matchText('OggS'),
  mov: either(matchText('ftypqt', 4), matchText('moov', 4)),
  avi: matchText('AVI ', 8),
  wmv: matchHex('3026b275'),
  flac: matchText('fLaC'),
  bigwig: either(matchHex('26fc8f88'), matchHex('888ffc26')),
  bigbed: either(matchHex('ebf28987'), matchHex('8789f2eb')),
  bai: matchText('BAI\x01'),
  bcf: matchText('BCF'),
  sqlite: matchText('SQLite format 3\0'),
  h5: matchHex('894844460d0a1a0a'),
} as const;

export function isOmeTiff(sample: SniffedFileSample): boolean {
  return MAGIC_BYTE_SNIFFERS.tiff(sample) && sample.bytes.includes('http://www.openmicroscopy.org/Schemas/OME');
}

export function isGrib(sample: SniffedFileSample): boolean {
  return sample.has(0, 'GRIB') && (sample.bytes[7] === 1 || sample.bytes[7] === 2);
}

/** Creates a sniffer for khmer (Oxli) files, whose magic is followed by a version byte and a file type byte. */
export const createOxliFileSniffer =
  (kind: number) =>
  (sample: SniffedFileSample): boolean =>
    sample.has(0, 'OXLI') && sample.bytes[5] === kind;

export function isPod5(sample: SniffedFileSample): boolean {
  const signature = Buffer.from('8b504f440d0a1a0a', 'hex');
  return sample.bytes.subarray(0, 8).equals(signature) && sample.tail.subarray(-8).equals(signature);
}

/** Whether the file is an Affymetrix CEL microarray file. Version 3 is text. */
export function isCel(sample: SniffedFileSample): boolean {
  const { bytes } = sample;
  return matchHex('4000000004000000')(sample) || (bytes[0] === 59 && bytes[1] === 1) || sample.has(0, '[CEL]');
}

export function isFlowCytometry(sample: SniffedFileSample): boolean {
  const head = sample.bytes.toString('latin1', 0, 42);
  return /^FCS(?:2\.0|3\.[01]) {4}/.test(head) && isIntegerText(head.slice(10).replaceAll(' ', ''));
}

export function isExcel(sample: SniffedFileSample): boolean {
  const isOffice = matchHex('d0cf11e0a1b11ae1')(sample);
  return isOffice && ['Workbook', 'Book'].some((name) => sample.bytes.includes(Buffer.from(name, 'utf16le')));
}

export function isThermoRaw(sample: SniffedFileSample): boolean {
  return sample.bytes.subarray(0, 20).includes(Buffer.from('Finnigan', 'utf16le').subarray(0, 15));
}

export function isRData(sample: SniffedFileSample): boolean {
  return sample.has(0, 'RDX2\nX\n') || sample.has(0, 'RDX3\nX\n');
}

/** Whether the file is a serialised R object (RDS): a format marker followed by three 4-byte version numbers. */
export function isRds(sample: SniffedFileSample): boolean {
  const version = sample.bytes.length >= 14 ? sample.bytes.readUInt32BE(2) : 0;
  return /^[XA]\n/.test(sample.bytes.toString('latin1', 0, 2)) && (version === 2 || version === 3);
}

/** Whether the file contains MRtrix brain tractography data. */
export function isTck(sample: SniffedFileSample): boolean {
  const head = sample.bytes.subarray(0, 100_000);
  return (
    sample.has(0, 'mrtrix tracks') &&
    ['count: ', 'file: .', 'END', 'datatype: Float'].every((word) => head.includes(word))
  );
}

export function isTrk(sample: SniffedFileSample): boolean {
  const { bytes } = sample;
  return (
    sample.has(0, 'TRACK') && bytes.length >= 1000 && bytes.readInt32LE(992) === 2 && bytes.readInt32LE(996) === 1000
  );
}

/** Whether the file is an MRC electron microscopy volume, identified by "MAP" and a byte order stamp. */
export function isMrc(sample: SniffedFileSample): boolean {
  const stamp = sample.bytes.readUInt16BE.bind(sample.bytes);
  return sample.bytes.length >= 1024 && sample.has(208, 'MAP') && [0x4444, 0x4441, 0x1111].includes(stamp(212));
}

/** Whether the file has an ID3 tag or a layer III frame header. A leading 0xff byte alone is too common. */
export function isMp3({ bytes }: SniffedFileSample): boolean {
  return bytes.toString('latin1', 0, 3) === 'ID3' || (bytes[0] === 0xff && ((bytes[1] ?? 0) & 0xe6) === 0xe2);
}

export function isMpeg({ bytes }: SniffedFileSample): boolean {
  const code = bytes[3] ?? 0;
  return bytes.length > 3 && bytes.readUIntBE(0, 3) === 1 && code >= 0xb0 && code <= 0xbf && code !== 0xb2;
}

/** Creates a sniffer for WebM (if `forWeb`) or for other Matroska files. */
export const createMatroskaOrWebmSniffer =
  (forWeb: boolean) =>
  (sample: SniffedFileSample): boolean =>
    matchHex('1a45dfa3')(sample) && sample.bytes.subarray(0, 4096).includes('webm') === forWeb;
