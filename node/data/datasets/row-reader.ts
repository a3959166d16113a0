/**
 * Reads rows of a text dataset from any row number, for clients that page through a table. Byte offsets of earlier
 * reads are cached, so scrolling through a long table reads it only once.
 */
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { decodeFileStartAsText } from '../../formats/datatypes/text-encoding.js';
import type { OpenedDatasetContent } from './dataset-reader.js';

export const datasetRowErrors = defineErrors('rows', {
  'too-many': {
    kind: 'too-large',
    say: 'The requested rows of "{name}" exceed the response size limit of {mebibytes} MiB.',
    mend: 'Request fewer rows with limit and offset.',
  },
  'too-far': {
    kind: 'too-large',
    say: 'Row {row} of "{name}" is too far from the beginning to be looked up: a request can skip at most {mebibytes} MiB.',
    mend: 'Read the preceding rows first, or extract the rows that you need with a tool.',
  },
  'no-text': {
    kind: 'bad-request',
    say: 'The dataset "{name}" ({extension}) has no rows of text.',
    mend: 'Choose a tabular dataset.',
  },
});

export interface DatasetRowRangeRequest {
  /** Number of rows to skip. */
  offset: number;
  /** Maximum number of rows to return; undefined for no limit. */
  limit: number | undefined;
  /** Prefix of comment lines, which are skipped. An empty string skips none. */
  comment: string;
  blankLines: boolean;
}

const RESPONSE_BYTES_MAX = 32 * 2 ** 20;
/** Overhead counted for each row, so that the size limit also applies to a table of empty rows. */
const ROW_BYTES = 64;
const SKIPPED_BYTES_MAX = 2 ** 30;
const TABLES_MAX = 64;
const CHECKPOINTS_MAX = 64;
const LINE_END = 0x0a;

interface Checkpoint {
  row: number;
  at: number;
}

export class DatasetRowReader {
  /** Cached row offsets for each table. */
  private readonly checkpoints = new LruCache<string, Checkpoint[]>(TABLES_MAX);

  /**
   * Reads the requested range of rows from an open dataset.
   * @throws `rows/too-many`, `rows/too-far`
   */
  async read(open: OpenedDatasetContent, request: DatasetRowRangeRequest): Promise<string[]> {
    const { name } = open.facts.record;
    const key = `${open.file.blob} ${request.blankLines} ${request.comment}`;
    const from = this.nearest(key, request.offset);
    const rows: string[] = [];
    const end = request.offset + (request.limit ?? Number.POSITIVE_INFINITY);
    let { row, at } = from;
    let held = 0;
    if (row >= end) return rows;
    for await (const { line, next } of linesFrom(open, at)) {
      at = next;
      if (!isRow(line, request)) continue;
      if (row >= request.offset) {
        held += line.length + ROW_BYTES;
        if (held > RESPONSE_BYTES_MAX)
          throw datasetRowErrors('too-many', { name, mebibytes: RESPONSE_BYTES_MAX / 2 ** 20 });
        rows.push(decodeFileStartAsText(line));
      } else if (at - from.at > SKIPPED_BYTES_MAX)
        throw datasetRowErrors('too-far', { name, row: request.offset, mebibytes: SKIPPED_BYTES_MAX / 2 ** 20 });
      row += 1;
      if (row >= end) break;
    }
    this.remember(key, { row, at });
    return rows;
  }

  private nearest(key: string, row: number): Checkpoint {
    let best: Checkpoint = { row: 0, at: 0 };
    for (const checkpoint of this.checkpoints.get(key) ?? [])
      if (checkpoint.row <= row && checkpoint.row > best.row) best = checkpoint;
    return best;
  }

  private remember(key: string, checkpoint: Checkpoint): void {
    const marks = (this.checkpoints.get(key) ?? []).filter(({ row }) => row !== checkpoint.row);
    marks.push(checkpoint);
    this.checkpoints.set(key, marks.slice(-CHECKPOINTS_MAX));
  }
}

async function* linesFrom(open: OpenedDatasetContent, start: number): AsyncGenerator<{ line: Buffer; next: number }> {
  const parts: Buffer[] = [];
  let held = 0;
  let at = start;
  if (start >= open.size) return;
  for await (const piece of open.stream({ start, end: open.size })) {
    const bytes = Buffer.from(piece.buffer, piece.byteOffset, piece.byteLength);
    let from = 0;
    for (let found = bytes.indexOf(LINE_END); found >= 0; found = bytes.indexOf(LINE_END, from)) {
      parts.push(bytes.subarray(from, found));
      const line = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts);
      at += line.length + 1;
      yield { line, next: at };
      parts.length = 0;
      held = 0;
      from = found + 1;
    }
    if (from === bytes.length) continue;
    // Copy the partial line, because the stream may reuse its buffer.
    parts.push(Buffer.from(bytes.subarray(from)));
    held += bytes.length - from;
    if (held > RESPONSE_BYTES_MAX) {
      throw datasetRowErrors('too-many', { name: open.facts.record.name, mebibytes: RESPONSE_BYTES_MAX / 2 ** 20 });
    }
  }
  if (held > 0) yield { line: Buffer.concat(parts), next: open.size };
}

function isRow(line: Buffer, { comment, blankLines }: DatasetRowRangeRequest): boolean {
  if (
    comment !== '' &&
    line
      .subarray(0, comment.length * 4)
      .toString('utf8')
      .startsWith(comment)
  )
    return false;
  return blankLines || line.some((byte) => byte > 0x20);
}
