/** Detects the metadata of datatypes whose data is in their extra files: SnpEff and dbNSFP databases, and Zarr stores. */
import { posix } from 'node:path';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { getDatatypeLineage } from '../metadata-names.js';
import { readGzipPrefix } from '../prefix.js';

export interface ExtraFileOnDisk {
  /** The path within the dataset's folder. */
  path: string;
  file: string;
}

const FIRST_LINE_BYTES_MAX = 1024 * 1024;
const SNPEFF_ANNOTATIONS = { 'nextProt.bin': 'nextprot', 'motif.bin': 'motif', 'interactions.bin': 'interaction' };

export async function detectExtraFileMetadata(
  extension: string,
  files: readonly ExtraFileOnDisk[],
): Promise<JsonObject> {
  const named = (pattern: RegExp) => files.find(({ path }) => pattern.test(path));
  if (extension === 'snpeffdb') {
    const predictor = named(/(?:^|\/)snpEffectPredictor[^/]*$/);
    if (predictor === undefined) return {};
    const names = files.map(({ path }) => posix.basename(path));
    const version = /^SnpEff\s+(\d+\.\d+)/.exec(await readFirstLine(predictor))?.[1];
    return {
      genome_version: posix.basename(posix.dirname(predictor.path)),
      ...(version ? { snpeff_version: `SnpEff${version}` } : {}),
      regulation: names.flatMap((name) => /^regulation_(.+)\.bin$/.exec(name)?.[1] ?? []),
      annotation: Object.entries(SNPEFF_ANNOTATIONS).flatMap(([file, name]) => (names.includes(file) ? [name] : [])),
    };
  }
  if (extension === 'snpsiftdbnsfp') {
    const table = named(/^[^/]+\.gz$/);
    if (table === undefined) return {};
    const annotation = (await readFirstLine(table)).split('\t').slice(4);
    return { bgzip: table.path, index: named(/^[^/]+\.tbi$/)?.path ?? null, annotation };
  }
  if (!getDatatypeLineage(extension).includes('zarr')) return {};
  const marker = named(/^(?:\.zgroup|\.zarray|zarr\.json)$/) ?? named(/^[^/]+\/(?:\.zgroup|\.zarray|zarr\.json)$/);
  return marker ? { store_root: marker.path.split('/').slice(0, -1).join('/') } : {};
}

/** Returns the first line of a gzip file, or nothing if it is too long or unreadable. */
async function readFirstLine({ file }: ExtraFileOnDisk): Promise<string> {
  const prefix = await readGzipPrefix(file, FIRST_LINE_BYTES_MAX);
  const [line = '', next] = prefix?.bytes.toString().split(/\r?\n/, 2) ?? [];
  return next === undefined && prefix?.truncated ? '' : line;
}
