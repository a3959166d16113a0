/**
 * Rows of a text dataset from any row on, as programs ask for them that show a table piece by piece. Where the rows of a
 * later piece begin is remembered, so that scrolling through a long table reads it once and not once for each piece.
 */
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { decodeText } from '../../formats/datatypes/text-encoding.js';
import type { OpenDataset } from './datasets.js';

export const rowErrors = defineErrors('rows', {
  'too-many': {
    kind: 'too-large',
    say: 'These rows of "{name}" are more than one answer holds ({mebibytes} MiB).',
    mend: 'Ask for a part of them with limit and offset, or for fewer columns.',
  },
  'too-far': {
    kind: 'too-large',
    say: 'Row {row} of "{name}" is too far from the beginning to be looked up.',
    mend: 'Read the rows before it first, or take the part that you need with a tool.',
  },
  'no-text': {
    kind: 'bad-request',
    say: 'The dataset "{name}" ({extension}) has no rows of text.',
    mend: 'Choose a dataset with a table.',
  },
});

export interface RowsWanted {
  /** Rows to leave out first. */
  offset: number;
  /** Undefined: all that there are. */
  limit: number | undefined;
  /** A line that begins so is no row; '' counts all. */
  comment: string;
  blankLines: boolean;
}

const ANSWER_BYTES_MAX = 32 * 2 ** 20;
/** What a row takes besides its text: a table may have nothing but empty ones. */
const ROW_BYTES = 64;
const SKIPPED_BYTES_MAX = 2 ** 30;
const TABLES_MAX = 64;
const MARKS_MAX = 64;
const LINE_END = 0x0a;

interface Mark {
  row: number;
  at: number;
}

export class RowReader {
  /** The one used last is the last. */
  private readonly marks = new Map<string, Mark[]>();

  /** Errors: `rows/too-many`, `rows/too-far`. */
  async read(open: OpenDataset, wanted: RowsWanted): Promise<string[]> {
    const { name } = open.facts.record;
    const key = `${open.file.blob} ${wanted.blankLines} ${wanted.comment}`;
    const from = this.nearest(key, wanted.offset);
    const rows: string[] = [];
    const end = wanted.offset + (wanted.limit ?? Number.POSITIVE_INFINITY);
    let { row, at } = from;
    let held = 0;
    if (row >= end) return rows;
    for await (const { line, next } of linesFrom(open, at)) {
      at = next;
      if (!isRow(line, wanted)) continue;
      if (row >= wanted.offset) {
        held += line.length + ROW_BYTES;
        if (held > ANSWER_BYTES_MAX) throw rowErrors('too-many', { name, mebibytes: ANSWER_BYTES_MAX / 2 ** 20 });
        rows.push(decodeText(line));
      } else if (at - from.at > SKIPPED_BYTES_MAX) throw rowErrors('too-far', { name, row: wanted.offset });
      row += 1;
      if (row >= end) break;
    }
    this.remember(key, { row, at });
    return rows;
  }

  private nearest(key: string, row: number): Mark {
    let best: Mark = { row: 0, at: 0 };
    for (const mark of this.marks.get(key) ?? []) if (mark.row <= row && mark.row > best.row) best = mark;
    return best;
  }

  private remember(key: string, mark: Mark): void {
    const marks = (this.marks.get(key) ?? []).filter(({ row }) => row !== mark.row);
    marks.push(mark);
    this.marks.delete(key);
    this.marks.set(key, marks.slice(-MARKS_MAX));
    const [oldest] = this.marks.keys();
    if (this.marks.size > TABLES_MAX && oldest !== undefined) this.marks.delete(oldest);
  }
}

async function* linesFrom(open: OpenDataset, start: number): AsyncGenerator<{ line: Buffer; next: number }> {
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
    // Kept beyond this turn, and the stream may use its memory again.
    parts.push(Buffer.from(bytes.subarray(from)));
    held += bytes.length - from;
    if (held > ANSWER_BYTES_MAX) {
      throw rowErrors('too-many', { name: open.facts.record.name, mebibytes: ANSWER_BYTES_MAX / 2 ** 20 });
    }
  }
  if (held > 0) yield { line: Buffer.concat(parts), next: open.size };
}

function isRow(line: Buffer, { comment, blankLines }: RowsWanted): boolean {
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
