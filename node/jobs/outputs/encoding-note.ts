/**
 * In a UTF-8 locale, grep omits lines that are not valid UTF-8, and the patterns of sed and awk skip such bytes, all
 * without failing. This file finds the jobs to which that can have happened. Only they pay for reading their inputs.
 */

import { isAscii } from 'node:buffer';
import { createReadStream, existsSync } from 'node:fs';
import { pipeline } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { createGunzip } from 'node:zlib';
import { getJobRunFolderPaths, type JobRunResult, type JobRunSpec } from '../run-spec.js';

/** Names no input, because a reader of the output may not be allowed to see it. */
const ENCODING_NOTE =
  'An input is not UTF-8 text, so this tool may have dropped or changed lines with special characters. Convert the input to UTF-8 and run the tool again.';

const LINE_FILTER = /(?<![\w.$-]|\bLC_ALL=['"]?(?:C|POSIX)['"]? )(?:z?[ef]?grep|sed|g?awk)(?=\s)/;
/** A filter of a program's version text, which many wrappers have. */
const VERSION_FILTER = /--version(?: 2>&1)? *\|[^\n;&)`]*/g;
const BYTE_LOCALE_EXPORT = /\bexport LC_ALL=['"]?(?:C|POSIX)(?![\w.])/;
const DECOMPRESSOR = /\b(?:zcat|z[ef]?grep|gunzip|b?gzip|pigz)\s/;
/** What GNU grep says when it omits lines. It reveals a call from a script or program too. */
const GREP_REPORT = /: binary file matches$/m;
const GZIP_MAGIC = Buffer.from([0x1f, 0x8b]);
/** How much of a job's inputs is read, after decompression. */
const READ_BYTES_MAX = 256 * 1024 * 1024;

/** Whether a datatype can hold text in some encoding. Reads and alignments are ASCII or binary, and very large. */
export function mayHaveTextEncoding(extension: string): boolean {
  return !/^fastq|(?:bam|cram|bcf|pdf|bz2)$/.test(extension);
}

/** Returns the note for a run that has ended by itself, if it needs one. */
export async function findEncodingNote(
  { folder, work }: JobRunSpec,
  stderr: () => string,
  signal: AbortSignal,
  bytesMax = READ_BYTES_MAX,
): Promise<string | undefined> {
  if (work.kind !== 'command' || work.textInputs === undefined) return undefined;
  const { script, configFiles } = work.command;
  const code = [script, ...configFiles.map(({ text }) => text)].join('\n');
  const [inUtf8 = ''] = code.split(BYTE_LOCALE_EXPORT, 1);
  const isReported = GREP_REPORT.test(stderr());
  if (!isReported && !LINE_FILTER.test(inUtf8.replace(VERSION_FILTER, ''))) return undefined;
  if (existsSync(getJobRunFolderPaths(folder).byteLocale)) return undefined;
  const decompresses = isReported || DECOMPRESSOR.test(code);
  const budget = { bytes: bytesMax };
  for (const file of work.textInputs) {
    if (await hasOtherEncoding(file, decompresses, budget, signal)) return ENCODING_NOTE;
    if (budget.bytes < 0) return isReported ? ENCODING_NOTE : undefined;
  }
  return undefined;
}

/** Whether a file is text, but not UTF-8. With a null byte, it is binary to grep in every locale. */
async function hasOtherEncoding(
  file: string,
  decompresses: boolean,
  budget: { bytes: number },
  signal: AbortSignal,
): Promise<boolean> {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  try {
    const isCompressed = GZIP_MAGIC.equals(await buffer(createReadStream(file, { end: 1, signal })));
    if (isCompressed && !decompresses) return false;
    const stored = createReadStream(file, { signal });
    const chunks: AsyncIterable<Buffer> = isCompressed ? pipeline(stored, createGunzip(), () => {}) : stored;
    let wasAscii = true;
    for await (const chunk of chunks) {
      budget.bytes -= chunk.length;
      if (budget.bytes < 0 || chunk.includes(0)) return false;
      // Decoding is far slower than this test. A character can continue from the previous chunk.
      const isPlain = isAscii(chunk);
      if (!isPlain || !wasAscii) decoder.decode(chunk, { stream: true });
      wasAscii = isPlain;
    }
    decoder.decode();
    return false;
  } catch (error) {
    // An input that cannot be read any more is no reason to fail a finished job.
    return (error as NodeJS.ErrnoException).code === 'ERR_ENCODING_INVALID_ENCODED_DATA';
  }
}

/** Puts the note before the Info of the job and of each of its datasets. An empty Info stands for standard output. */
export function addNoteToResult(result: JobRunResult, note: string): JobRunResult {
  const prepend = (text: string | undefined) => (text ? `${note}\n${text}` : note);
  return {
    ...result,
    message: prepend(result.message),
    outputs: result.outputs.map((one) => ({ ...one, info: prepend(one.info || result.stdout.head.slice(0, 255)) })),
    ...(result.found && { found: result.found.map((one) => ({ ...one, info: prepend(one.info) })) }),
  };
}

/** Returns a job's message as part of its standard error, which scripts and tool tests compare. */
export function withoutEncodingNote(message: string | undefined): string | undefined {
  return message?.startsWith(ENCODING_NOTE) ? message.slice(ENCODING_NOTE.length + 1) : message;
}
