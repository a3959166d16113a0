/** Files that their first bytes make known, and those for which more must be looked at. */
import type { Sample } from './sample.js';
import { isWhole } from './values.js';

/** Bytes as hexadecimal digits. */
const begins =
  (hex: string, offset = 0) =>
  (sample: Sample): boolean => {
    const bytes = Buffer.from(hex, 'hex');
    return sample.bytes.subarray(offset, offset + bytes.length).equals(bytes);
  };

const reads =
  (text: string, offset = 0) =>
  (sample: Sample): boolean =>
    sample.has(offset, text);

const either =
  (...tests: ((sample: Sample) => boolean)[]) =>
  (sample: Sample): boolean =>
    tests.some((test) => test(sample));

export const MAGIC = {
  jp2: begins('0000000c6a5020200d0a870a'),
  twobit: either(begins('1a412743'), begins('4327411a')),
  hic: reads('HIC\0'),
  cram: reads('CRAM'),
  sff: reads('.sff'),
  sra: reads('NCBI.sra'),
  netcdf: reads('CDF'),
  daa: begins('6be33e6d47530e3c'),
  rma6: begins('000003f600000006'),
  dmnd: begins('6d18ee15a4f84a02'),
  parquet: reads('PAR1'),
  bref3: begins('7a8874f400156272'),
  idat: reads('IDAT'),
  trr: begins('000007c9'),
  xtc: begins('000007cb'),
  cpt: begins('00029f29'),
  edr: begins('ffff26fd'),
  dcd: either(reads('CORD', 4), reads('CORD', 8)),
  vel: either(reads('VELD', 4), reads('VELD', 8)),
  npy: begins('934e554d5059'),
  pretext: reads('pstm'),
  hdt: reads('$HDT'),
  fits: reads('SIMPLE  ='),
  pdf: reads('%PDF'),
  jpg: begins('ffd8ff'),
  png: begins('89504e470d0a1a0a'),
  tiff: either(reads('II*\0'), reads('MM\0*'), reads('II+\0'), reads('MM\0+')),
  dcm: reads('DICM', 128),
  bmp: reads('BM'),
  gif: either(reads('GIF87a'), reads('GIF89a')),
  im: reads('Image type: '),
  pcd: reads('PCD_', 2048),
  psd: reads('8BPS'),
  ppm: (sample: Sample): boolean => /^P[4-6]\s/.test(sample.bytes.toString('latin1', 0, 3)),
  pcx: (sample: Sample): boolean =>
    sample.bytes[0] === 10 && [0, 2, 3, 5].includes(sample.bytes[1] ?? 1) && sample.bytes[2] === 1,
  nii1: reads('n+1\0', 344),
  nii2: either(reads('n+2\0', 4), reads('ni2\0', 4)),
  wav: reads('WAVE', 8),
  mp4: either(reads('ftypisom', 4), reads('ftypmp42', 4), reads('ftypMSNV', 4)),
  m4a: reads('ftypM4A', 4),
  flv: reads('FLV'),
  ogg: reads('OggS'),
  mov: either(reads('ftypqt', 4), reads('moov', 4)),
  avi: reads('AVI ', 8),
  wmv: begins('3026b275'),
  flac: reads('fLaC'),
  bigwig: either(begins('26fc8f88'), begins('888ffc26')),
  bigbed: either(begins('ebf28987'), begins('8789f2eb')),
  bai: reads('BAI\x01'),
  bcf: reads('BCF'),
  sqlite: reads('SQLite format 3\0'),
  h5: begins('894844460d0a1a0a'),
} as const;

export function isOmeTiff(sample: Sample): boolean {
  return MAGIC.tiff(sample) && sample.bytes.includes('http://www.openmicroscopy.org/Schemas/OME');
}

export function isGrib(sample: Sample): boolean {
  return sample.has(0, 'GRIB') && (sample.bytes[7] === 1 || sample.bytes[7] === 2);
}

/** Sketches and graphs of khmer: a version, then which of them it is. */
export const isOxli =
  (kind: number) =>
  (sample: Sample): boolean =>
    sample.has(0, 'OXLI') && sample.bytes[5] === kind;

export function isPod5(sample: Sample): boolean {
  const signature = Buffer.from('8b504f440d0a1a0a', 'hex');
  return sample.bytes.subarray(0, 8).equals(signature) && sample.tail.subarray(-8).equals(signature);
}

/** Chips of Affymetrix, of which the third version is text. */
export function isCel(sample: Sample): boolean {
  const { bytes } = sample;
  return begins('4000000004000000')(sample) || (bytes[0] === 59 && bytes[1] === 1) || sample.has(0, '[CEL]');
}

export function isFlowCytometry(sample: Sample): boolean {
  const head = sample.bytes.toString('latin1', 0, 42);
  return /^FCS(?:2\.0|3\.[01]) {4}/.test(head) && isWhole(head.slice(10).replaceAll(' ', ''));
}

export function isExcel(sample: Sample): boolean {
  const isOffice = begins('d0cf11e0a1b11ae1')(sample);
  return isOffice && ['Workbook', 'Book'].some((name) => sample.bytes.includes(Buffer.from(name, 'utf16le')));
}

export function isThermo(sample: Sample): boolean {
  return sample.bytes.subarray(0, 20).includes(Buffer.from('Finnigan', 'utf16le').subarray(0, 15));
}

export function isRData(sample: Sample): boolean {
  return sample.has(0, 'RDX2\nX\n') || sample.has(0, 'RDX3\nX\n');
}

/** One object of R: a format, then three versions of four digits each. */
export function isRds(sample: Sample): boolean {
  const version = sample.bytes.length >= 14 ? sample.bytes.readUInt32BE(2) : 0;
  return /^[XA]\n/.test(sample.bytes.toString('latin1', 0, 2)) && (version === 2 || version === 3);
}

/** Lines in a brain. */
export function isTck(sample: Sample): boolean {
  const head = sample.bytes.subarray(0, 100_000);
  return (
    sample.has(0, 'mrtrix tracks') &&
    ['count: ', 'file: .', 'END', 'datatype: Float'].every((word) => head.includes(word))
  );
}

export function isTrk(sample: Sample): boolean {
  const { bytes } = sample;
  return (
    sample.has(0, 'TRACK') && bytes.length >= 1000 && bytes.readInt32LE(992) === 2 && bytes.readInt32LE(996) === 1000
  );
}

/** Volumes of electron microscopy: the word MAP, and a stamp for the order of bytes. */
export function isMrc(sample: Sample): boolean {
  const stamp = sample.bytes.readUInt16BE.bind(sample.bytes);
  return sample.bytes.length >= 1024 && sample.has(208, 'MAP') && [0x4444, 0x4441, 0x1111].includes(stamp(212));
}

/** A frame says of itself that it is of layer III: other files begin with a byte 0xff as well. */
export function isMp3({ bytes }: Sample): boolean {
  return bytes.toString('latin1', 0, 3) === 'ID3' || (bytes[0] === 0xff && ((bytes[1] ?? 0) & 0xe6) === 0xe2);
}

export function isMpeg({ bytes }: Sample): boolean {
  const code = bytes[3] ?? 0;
  return bytes.length > 3 && bytes.readUIntBE(0, 3) === 1 && code >= 0xb0 && code <= 0xbf && code !== 0xb2;
}

/** Matroska; for the web with codecs that are free. */
export const isMatroska =
  (forWeb: boolean) =>
  (sample: Sample): boolean =>
    begins('1a45dfa3')(sample) && sample.bytes.subarray(0, 4096).includes('webm') === forWeb;
