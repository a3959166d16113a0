/** Sniffers that identify archive formats by their members. */
import type { SniffedArchiveEntry, SniffedFileCompression, SniffedFileSample } from './sample.js';

const baseName = ({ name }: SniffedArchiveEntry) => name.slice(name.lastIndexOf('/') + 1).toLowerCase();

export const isTar = (sample: SniffedFileSample): boolean => sample.has(257, 'ustar');

/** Creates a sniffer for tar archives that contain, in any folder, a file with one of these name endings. */
export const createTarFileSuffixSniffer =
  (...endings: string[]) =>
  (sample: SniffedFileSample): boolean =>
    isTar(sample) && sample.members.some((member) => endings.some((ending) => baseName(member).endsWith(ending)));

export const createTarFilePathSniffer =
  (path: string) =>
  (sample: SniffedFileSample): boolean =>
    isTar(sample) && sample.members.some(({ name }) => name === path);

/** Creates a sniffer for tar archives whose first file has one of these name endings. */
export const createTarFirstFileSniffer =
  (...endings: string[]) =>
  (sample: SniffedFileSample): boolean => {
    const first = isTar(sample) ? sample.members.find(({ isFile }) => isFile) : undefined;
    return first !== undefined && endings.some((ending) => first.name.endsWith(ending));
  };

export const isFast5 = createTarFirstFileSniffer('.fast5');

export const createCompressedFast5Sniffer =
  (packing: SniffedFileCompression) =>
  (sample: SniffedFileSample): boolean =>
    sample.packing === packing && isFast5(sample);

export const isAugustus = createTarFirstFileSniffer(
  ...['_exon_probs.pbl', '_igenic_probs.pbl', '_intron_probs.pbl', '_utr_probs.pbl', '_weightmatrix.txt'],
  ...['_metapars.cfg', '_metapars.utr.cfg', '_parameters.cfg', '_parameters.cgp.cfg'],
);

/** Whether the file is a Meryl k-mer database: a tar archive with 64 index files. */
export function isMeryl(sample: SniffedFileSample): boolean {
  return isTar(sample) && sample.members.filter(({ name }) => name.endsWith('.merylIndex')).length === 64;
}

const isZip = (sample: SniffedFileSample) => sample.packing === 'zip';

/** Creates a sniffer for zip archives that contain all of these files. */
export const createZipRequiredFilesSniffer =
  (...names: string[]) =>
  (sample: SniffedFileSample): boolean =>
    isZip(sample) && names.every((name) => sample.members.some((member) => member.name === name));

export const createZipFileSuffixSniffer =
  (...endings: string[]) =>
  (sample: SniffedFileSample): boolean =>
    isZip(sample) && sample.members.some(({ name }) => endings.some((ending) => name.endsWith(ending)));

export function isSpatialData(sample: SniffedFileSample): boolean {
  const inStore = /(?:^|\/)(?:images|labels|points|shapes|tables)\/[^/]+\/(?:\.zgroup|\.zattrs|zarr\.json)$/;
  return isZip(sample) && sample.members.some(({ name }) => inStore.test(name));
}

/** Creates a sniffer for QIIME 2 archives: one UUID-named folder, whose metadata.yaml gives the type. */
export const createQiime2ArchiveSniffer =
  (isVisualization: boolean) =>
  (sample: SniffedFileSample): boolean => {
    const { members } = sample;
    const [root = ''] = members[0]?.name.split('/') ?? [];
    if (!isZip(sample) || !/^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/.test(root)) return false;
    const read = (name: string) => members.find((member) => member.name === `${root}/${name}`)?.text;
    const type = /^type:\s*(.*)$/m.exec(read('metadata.yaml') ?? '')?.[1];
    if (!read('VERSION')?.startsWith('QIIME 2') || type === undefined) return false;
    return (type.trim() === 'Visualization') === isVisualization;
  };

export function isMultiFileZip(sample: SniffedFileSample): boolean {
  const isOwn = ({ name, size }: SniffedArchiveEntry) =>
    size > 0 && !name.startsWith('__MACOSX/') && !name.endsWith('.DS_Store');
  return isZip(sample) && sample.members.filter(isOwn).length > 1;
}
