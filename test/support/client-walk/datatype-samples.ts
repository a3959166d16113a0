/** A small dataset of each datatype family, with what the eye shows for it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Page } from 'playwright-core';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { GENES_CSV, PLOT_FILE, PLOT_IMAGE } from './published-items.js';
import type { PageContent } from './walker.js';

export interface DatatypeSample {
  /** The file's content. A function gets a blank page, from which Chromium can write images and documents. */
  content: string | Buffer | ((page: Page) => Promise<Buffer>);
  shows: readonly PageContent[];
  /** The MIME type of a file that the page hands to one of the browser's own viewers, which cannot be read. */
  embeds?: string;
}

const readToolData = (name: string) => readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data', name));
const readTestData = (name: string) => readFileSync(join(packageRoot(), 'test/data', name));

/** A text that is shown as it is, apart from its spaces. */
const asText = (text: string): DatatypeSample => ({ content: `${text}\n`, shows: [text.replace(/\s+/g, ' ').trim()] });

const GENES = /nu1\W*545.*lysozyme\W*477/;
const READ = '@read1\nGATTACAGATTACA\n+\nIIIIIIIIIIIIII\n';
const MOLECULE =
  'water\n  sample\n\n  1  0  0  0  0  0  0  0  0  0999 V2000\n    0.0000    0.0000    0.0000 O   0  0\nM  END';

const TEXT_SAMPLES: Record<string, DatatypeSample> = {
  txt: asText('Plaques were <b>counted</b> by hand.'),
  fasta: asText('>nu1\nGATTACAGATTACA'),
  markdown: asText('# Methods\nPlaques were *counted*.'),
  json: { content: '{"gene": "nu1"}\n', shows: [/"gene": ?"nu1"/] },
  yaml: asText('gene: nu1'),
  xml: asText('<?xml version="1.0"?>\n<gene name="nu1">terminase</gene>'),
  mol: asText(MOLECULE),
  sdf: asText(`${MOLECULE}\n$$$$`),
  pdb: asText('ATOM      1  N   ALA A   1      11.104   6.134  -6.504  1.00  0.00           N\nEND'),
  smi: asText('CCO\tethanol'),
  tabular: { content: GENES_CSV.replaceAll(',', '\t'), shows: [GENES] },
  tsv: { content: GENES_CSV.replaceAll(',', '\t'), shows: [GENES] },
  csv: { content: GENES_CSV, shows: [GENES] },
  bed: asText('lambda\t190\t736\tnu1'),
  html: { content: '<html><body><p>All <b>12</b> passed.</p></body></html>\n', shows: ['All 12 passed.'] },
  lped: { content: '<html><body><p>The <b>pedigree</b> files</p></body></html>\n', shows: ['The pedigree files'] },
  tool_markdown: { content: 'All **12** samples passed.\n', shows: ['All 12 samples passed.'] },
};

const COMPRESSED_SAMPLES: Record<string, DatatypeSample> = {
  'fastqsanger.gz': { content: gzipSync(READ), shows: ['@read1 GATTACAGATTACA + IIIIIIIIIIIIII'] },
  // The file is the compressed few_1.fastq.
  'fastqsanger.bz2': {
    content: readToolData('few_1.fastq.bz2'),
    shows: readToolData('few_1.fastq').toString().split('\n').slice(0, 2),
  },
  vcf_bgzip: { content: readToolData('calls.vcf.gz'), shows: ['##fileformat=VCF', '#CHROM POS ID REF ALT'] },
  bam: { content: readToolData('one.bam'), shows: ['@SQ SN:', / \d+M .* [ACGTN]{20}/] },
};

/** Images of one pixel. */
const GIF = 'R0lGODlhAQABAIAAAP8AAAAAACwAAAAAAQABAAACAkQBADs=';
const BMP = 'Qk06AAAAAAAAADYAAAAoAAAAAQAAAAEAAAABABgAAAAAAAQAAAAAAAAAAAAAAAAAAAAAAAAAAAD/AA==';

const IMAGE_SAMPLES: Record<string, DatatypeSample> = {
  png: { content: readFileSync(PLOT_FILE), shows: [PLOT_IMAGE] },
  jpg: {
    content: (page) => page.screenshot({ type: 'jpeg', clip: { x: 0, y: 0, width: 40, height: 30 } }),
    shows: ['[image 40x30]'],
  },
  gif: { content: Buffer.from(GIF, 'base64'), shows: ['[image 1x1]'] },
  bmp: { content: Buffer.from(BMP, 'base64'), shows: ['[image 1x1]'] },
  svg: {
    content: '<svg xmlns="http://www.w3.org/2000/svg" width="50" height="20"><circle r="9"/></svg>\n',
    shows: ['[image 50x20]'],
  },
  tiff: { content: readTestData('image-pixels/labels-16.tiff'), shows: [/\[image \d+x\d+\]/] },
  pdf: { content: (page) => page.pdf(), shows: [], embeds: 'application/pdf' },
};

/** Datatypes that Galaxy does not show either. Their content is not read, so any bytes serve. */
const DOWNLOADED = ['data', 'binary', 'docx', 'eps', 'h5', 'rdata', 'sqlite', 'tar', 'xlsx', 'xz', 'zip'];
const asDownload = (extension: string): DatatypeSample => ({
  content: Buffer.from([0, 1, 2, 253, 254, 255]),
  shows: [`This file type (${extension}) will download`, 'File size: 6 b', 'Download File'],
});

/** The samples by datatype. */
export const DATATYPE_SAMPLES: Record<string, DatatypeSample> = {
  ...TEXT_SAMPLES,
  ...COMPRESSED_SAMPLES,
  ...IMAGE_SAMPLES,
  ...Object.fromEntries(DOWNLOADED.map((extension) => [extension, asDownload(extension)])),
};
