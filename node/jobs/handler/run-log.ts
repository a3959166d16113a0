/** Reads the files that hold a tool's stdout and stderr. */
import { closeSync, constants, fstatSync, lstatSync, openSync, readSync } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import type { JobConsoleTextRange } from '../job.js';
import { type CapturedJobStdoutOrStderr, getJobRunFolderPaths } from '../run-spec.js';

/** Number of leading log bytes included in the job's outcome. A longer log is also stored as a blob. */
export const JOB_LOG_HEAD_BYTES = 8 * 1024;
const LOG_END_BYTES = 8 * 1024;

export async function readJobLogHead(file: string, bytes: number): Promise<CapturedJobStdoutOrStderr> {
  if (bytes === 0) return { head: '' };
  const handle = await open(file, 'r');
  try {
    const buffer = Buffer.alloc(Math.min(bytes, JOB_LOG_HEAD_BYTES));
    const { bytesRead } = await handle.read(buffer, 0, buffer.length, 0);
    const head = new TextDecoder().decode(buffer.subarray(0, bytesRead), { stream: true });
    return bytes > JOB_LOG_HEAD_BYTES ? { head, file } : { head };
  } finally {
    await handle.close();
  }
}

/** Reads a run's stdout and stderr. An unreadable log is returned as empty. */
export async function readRunLogs(
  folder: string,
): Promise<{ stdout: CapturedJobStdoutOrStderr; stderr: CapturedJobStdoutOrStderr }> {
  const read = async (file: string): Promise<CapturedJobStdoutOrStderr> => {
    try {
      const stat = lstatSync(file);
      return stat.isFile() ? await readJobLogHead(file, stat.size) : { head: '' };
    } catch {
      return { head: '' };
    }
  };
  const { stdout, stderr } = getJobRunFolderPaths(folder);
  return { stdout: await read(stdout), stderr: await read(stderr) };
}

export async function readFullJobLog({ head, file }: CapturedJobStdoutOrStderr): Promise<string> {
  return file === undefined ? head : readFile(file, 'utf8');
}

/** Decodes a range of text from a UTF-8 stream. An incomplete final character is left for the next read. */
export async function decodeTextRange(
  bytes: AsyncIterable<Uint8Array>,
  { position, length }: JobConsoleTextRange,
): Promise<string> {
  const decoder = new TextDecoder();
  let part = '';
  let passed = 0;
  for await (const chunk of bytes) {
    const text = decoder.decode(chunk, { stream: true });
    part += text.slice(Math.max(0, position - passed));
    passed += text.length;
    if (part.length >= length) break;
  }
  return part.slice(0, length);
}

/** Reads a range of a log file. Returns '' if the file is missing or the tool replaced it with a link or pipe. */
export async function readJobLogRange(file: string, range: JobConsoleTextRange): Promise<string> {
  const handle = await open(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => {});
  try {
    if (!handle || !(await handle.stat()).isFile()) return '';
    return await decodeTextRange(handle.createReadStream({ autoClose: false }), range);
  } finally {
    await handle?.close();
  }
}

/** Returns the tail of a log, where a failing program usually prints its error. */
export function readJobLogTail({ head, file }: CapturedJobStdoutOrStderr): string {
  if (file === undefined) return head;
  const opened = openSync(file, 'r');
  try {
    const from = Math.max(0, fstatSync(opened).size - LOG_END_BYTES);
    const buffer = Buffer.alloc(LOG_END_BYTES);
    const length = readSync(opened, buffer, 0, buffer.length, from);
    return buffer.toString('utf8', 0, length);
  } finally {
    closeSync(opened);
  }
}
