/**
 * The external genome browsers that can show a dataset, and the URLs that open them. No I/O.
 * See https://genome.ucsc.edu/goldenPath/help/customTrack.html and IGV's port commands.
 */
import type { Datatype } from './datatypes.js';

export interface DisplayedFile {
  /** The end of the file's name. Viewers recognise the format by it, and find an index next to its data file. */
  suffix: string;
  /** The datatype to which the dataset is converted, unless it already has it. */
  datatype?: string;
  /** The metadata name of the index file that is sent instead of the content. */
  index?: string;
}

export interface DisplayApplication {
  id: string;
  viewer: (typeof VIEWERS)[keyof typeof VIEWERS];
  /** The datatypes that the application shows, along with their uncompressed subtypes. */
  datatypes: readonly string[];
  /** The data file, followed by its index if it has one. */
  files: readonly DisplayedFile[];
}

const VIEWERS = {
  ucsc: { label: 'display at UCSC', link: 'main', text: 'main', isRemote: true },
  igv: { label: 'display with IGV', link: 'local_default', text: 'local', isRemote: false },
};

const CSI_SUFFIX = 'bam.csi';
const BAM = [{ suffix: 'bam' }, { suffix: 'bam.bai', index: 'bam_index' }];
const VCF = [
  { suffix: 'vcf.gz', datatype: 'vcf_bgzip' },
  { suffix: 'vcf.gz.tbi', datatype: 'vcf_bgzip', index: 'tabix_index' },
];
const STRICT_BED = [{ suffix: 'bed', datatype: 'bedstrict' }];

function define(
  viewer: keyof typeof VIEWERS,
  name: string,
  files: DisplayedFile[] = [{ suffix: name }],
  datatypes = [name],
): DisplayApplication {
  return { id: `${viewer}_${name}`, viewer: VIEWERS[viewer], datatypes, files };
}

/** A dataset gets the first matching application of each viewer, so subtypes come before their parents. */
export const DISPLAY_APPLICATIONS: readonly DisplayApplication[] = [
  ...(['ucsc', 'igv'] as const).flatMap((viewer) => [
    define(viewer, 'bam', BAM),
    define(viewer, 'vcf', VCF, ['vcf', 'vcf.gz', 'vcf_bgzip']),
    ...['bigwig', 'bigbed', 'gtf'].map((name) => define(viewer, name)),
  ]),
  define('ucsc', 'interval_as_bed', STRICT_BED, ['interval']),
  ...['bed', 'bedgraph', 'bedpe', 'wig', 'gff3', 'gff'].map((name) => define('igv', name)),
  define('igv', 'interval_as_bed', STRICT_BED, ['interval']),
  define('igv', 'fasta', [{ suffix: 'fasta' }, { suffix: 'fasta.fai', datatype: 'fai' }]),
];

/** Matches UCSC's names for assemblies, such as `hg38` and `danRer11`. */
const UCSC_BUILD = /^(hs|hg|mm|rn|dm|dp|ce|cb|ci|fr|[a-z]{3}[A-Z][a-z]{2})\d+$/;
/** UCSC's track types, by file suffix, for the formats that it reads in parts. It downloads other files whole. */
const UCSC_TRACK_TYPES: Record<string, string> = {
  bam: 'bam',
  'vcf.gz': 'vcfTabix',
  bigwig: 'bigWig',
  bigbed: 'bigBed',
};

export function findDisplayApplications(datatype: Datatype | undefined, genomeBuild: string): DisplayApplication[] {
  if (datatype === undefined) return [];
  const kinds = [datatype.extension, ...(datatype.extension.endsWith('.gz') ? [] : datatype.parents)];
  const viewers = UCSC_BUILD.test(genomeBuild) ? [VIEWERS.ucsc, VIEWERS.igv] : [VIEWERS.igv];
  return viewers.flatMap(
    (viewer) =>
      DISPLAY_APPLICATIONS.find((one) => one.viewer === viewer && one.datatypes.some((kind) => kinds.includes(kind))) ??
      [],
  );
}

export function formatDisplayPath(dataset: string, { id, viewer }: DisplayApplication): string {
  return `/display_application/${dataset}/${id}/${viewer.link}`;
}

/** Returns the end of the name under which a viewer gets the stored index `name`. */
export function getDisplayedSuffix({ suffix }: DisplayedFile, name: string | undefined): string {
  return name === 'bam_csi_index' ? CSI_SUFFIX : suffix;
}

/**
 * Returns the URL that makes the viewer load the data file at `url`.
 * @param suffixes Those of the files that the viewer gets
 */
export function formatViewerUrl(
  { viewer, files }: DisplayApplication,
  url: string,
  { name, genomeBuild }: { name: string; genomeBuild: string },
  suffixes: readonly string[] = [],
): string {
  const suffix = files[0]?.suffix ?? '';
  // Quotes and line breaks would end UCSC's track line, and IGV splits its decoded parameters at punctuation.
  const title = name.slice(0, 100).replace(/[^\p{L}\p{N} .:()-]/gu, '_');
  // Viewers look for a BAI index unless they are told of another.
  const index = suffixes.includes(CSI_SUFFIX) ? `${url}.csi` : undefined;
  if (viewer === VIEWERS.ucsc) {
    const type = UCSC_TRACK_TYPES[suffix];
    const track = type
      ? {
          hgct_customText: `track type=${type} name="${title}" bigDataUrl=${url}${index ? ` bigDataIndex=${index}` : ''}`,
        }
      : { 'hgt.customText': url };
    return withQuery('https://genome.ucsc.edu/cgi-bin/hgTracks', { db: genomeBuild, ...track });
  }
  const genome = genomeBuild === 'hg_g1k_v37' ? 'b37' : genomeBuild;
  const track = {
    file: url,
    ...(index && { index }),
    ...(/^[\w.-]+$/.test(genome) ? { genome } : {}),
    merge: 'true',
    name: title,
  };
  return withQuery('http://localhost:60151/load', suffix === 'fasta' ? { genome: url } : track);
}

function withQuery(url: string, query: object): string {
  return `${url}?${Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join('&')}`;
}
