/** Repairs text that stays compressed, as plain text is repaired, and compresses it again in its own format. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { pipeline } from 'node:stream/promises';
import { decompressFile, isBgzf, type StreamCompression } from '../../formats/archives/decompress.js';
import { streamGzip } from '../../formats/archives/gzip-writer.js';
import { BGZF_BLOCK_INPUT_BYTES, compressBgzfBlock } from '../../formats/datatypes/bgzf-reader.js';
import type { ContentScan } from '../../formats/datatypes/content-scan.js';
import { type Datatypes, getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import type { DetectedTextEncoding } from '../../formats/datatypes/text-encoding.js';
import { repairText } from '../../formats/datatypes/text-lines.js';
import type { UploadJobFileSpec } from '../run-spec.js';
import { isTextType } from './datatype-check.js';
import { writeAndScan } from './scanned-write.js';
import { limitDecompressedSize, type UploadSizeOptions } from './unpack-upload.js';

export interface CompressedText {
  file: string;
  packing: StreamCompression;
  form: DetectedTextEncoding;
}

/** Whether a datatype is compressed text, such as `fasta.gz`, `vcf_bgzip` or `bed_tabix.gz`. */
export function isCompressedTextType(deps: { datatypes: Pick<Datatypes, 'get'> }, given: string): boolean {
  const extension = getBaseExtension(deps.datatypes, given);
  if (extension === 'vcf_bgzip' || isTextType(deps, stripCompressionSuffix(extension))) return true;
  return deps.datatypes.get(extension)?.parents.includes('txt') ?? false;
}

/** Writes the repaired text to the item's output, which must not exist. */
export async function rewriteCompressedText(
  { file, packing, form }: CompressedText,
  { output, toPosixLines, spaceToTab }: UploadJobFileSpec,
  options: UploadSizeOptions,
): Promise<ContentScan | undefined> {
  const compress = packing === 'bzip2' ? compressBzip2 : (await isBgzf(file)) ? compressBgzf : compressGzip;
  const plain = limitDecompressedSize(decompressFile(file, packing), options.bytesMax);
  return pipeline(
    compress(repairText(plain, form, { posix: toPosixLines, tabs: spaceToTab })),
    (compressed) => writeAndScan(compressed, output.file, options),
    { signal: options.signal },
  );
}

function compressGzip(text: AsyncIterable<Buffer>): AsyncIterable<Uint8Array> {
  return streamGzip(text, { storesAll: false });
}

async function* compressBgzf(text: AsyncIterable<Buffer>): AsyncIterable<Uint8Array> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of text) {
    rest = Buffer.concat([rest, chunk]);
    for (; rest.length >= BGZF_BLOCK_INPUT_BYTES; rest = rest.subarray(BGZF_BLOCK_INPUT_BYTES))
      yield compressBgzfBlock(rest.subarray(0, BGZF_BLOCK_INPUT_BYTES));
  }
  if (rest.length > 0) yield compressBgzfBlock(rest);
  yield compressBgzfBlock(Buffer.alloc(0));
}

/** Node.js cannot write bzip2. A node that runs tools on such files has the program, which its converter needs too. */
async function* compressBzip2(text: AsyncIterable<Buffer>): AsyncIterable<Uint8Array> {
  const program = spawn('bzip2', ['-c'], { stdio: ['pipe', 'pipe', 'ignore'] });
  try {
    await once(program, 'spawn');
  } catch (cause) {
    throw new Error(
      'The text needs Unix line endings or another encoding, and this node lacks the program bzip2 to compress it again. Upload it uncompressed or as gzip.',
      { cause },
    );
  }
  const ended = Promise.allSettled([pipeline(text, program.stdin), once(program, 'close')]);
  try {
    yield* program.stdout;
    const [fed] = await ended;
    if (fed.status === 'rejected') throw fed.reason;
    if (program.exitCode !== 0) throw new Error('The program bzip2 failed. Upload the file uncompressed or as gzip.');
  } finally {
    program.kill();
  }
}
