/** Converts the run table that NCBI's SRA sends as CSV into the tabular form that the SRA download tools read. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { readCsvRows } from '../../formats/datatypes/sniffing/csv.js';
import { type DetectedTextEncoding, transcodeToUtf8 } from '../../formats/datatypes/text-encoding.js';
import type { UploadJobFileSpec } from '../run-spec.js';

/** Size limit of a run table, which is converted in memory. It allows for several hundred thousand runs. */
const TABLE_BYTES_MAX = 256 * 2 ** 20;

export function isCsvSraManifest({ output, remote }: UploadJobFileSpec, start: Buffer): boolean {
  const [header = ''] = start.toString('latin1').split('\n', 1);
  return (
    remote !== undefined &&
    output.extension === 'sra_manifest.tabular' &&
    header.includes(',') &&
    !header.includes('\t')
  );
}

/** Yields one line per run. Tabs and line breaks inside a field become spaces. */
export async function* readSraManifestAsTabular(file: string, form: DetectedTextEncoding): AsyncGenerator<Buffer> {
  if ((await stat(file)).size > TABLE_BYTES_MAX)
    throw new Error(`The run table is larger than ${TABLE_BYTES_MAX / 2 ** 20} MiB. Select fewer runs.`);
  const bytes = await buffer(transcodeToUtf8(createReadStream(file), form));
  // Latin-1 maps each byte to one character, so text that is not valid UTF-8 passes through unchanged.
  for (const fields of readCsvRows(bytes.toString('latin1'), { delimiter: ',', quote: '"' }))
    yield Buffer.from(`${fields.map((field) => field.replace(/[\t\r\n]+/g, ' ')).join('\t')}\n`, 'latin1');
}
