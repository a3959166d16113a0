/** Reads the tags and annotations of many rows at once, for any table of Galaxy that has them. */
import { clipTextToBytes, getJsonByteLength } from '../../data/datasets/outcome-size.js';
import type { ImportFinding } from '../context.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';

export const NOTES_IMPORT_RULES = {
  'notes-of-others': "Another user's tag or annotation on an item is not its owner's, and is left out.",
  'notes-clipped':
    'An item keeps 200 tags of 255 characters, up to 8 KiB in all, and the first 44 KiB of its annotation.',
};

const TAGS_MAX = 200;
const TAG_CHARS_MAX = 255;
/** Together with a name, the tags and the annotation fit one log entry. */
const TAGS_BYTES_MAX = 8 * 1024;
const ANNOTATION_BYTES_MAX = 44 * 1024;

/** For each table, the start of the names of its association tables and of their column for the item. */
const PREFIXES = {
  history: 'history',
  history_dataset_association: 'history_dataset_association',
  history_dataset_collection_association: 'history_dataset_collection',
  library_dataset_dataset_association: 'library_dataset_dataset_association',
  stored_workflow: 'stored_workflow',
  workflow_step: 'workflow_step',
  page: 'page',
  visualization: 'visualization',
} as const;

export type GalaxyTableWithNotes = keyof typeof PREFIXES;

export interface RowNotes {
  tags: string[];
  annotation: string | null;
  /** What was left out. Pass each to a unit's `report`. */
  findings: ImportFinding[];
}

/**
 * Returns the notes of every given row, by its number. The result is JSON, for the `source` of a unit. `owner` is the
 * `galaxy_user` row of the items' owner; without one, as in a library, everybody's notes count.
 */
export async function readTagsAndAnnotations(
  database: Pick<GalaxyDatabase, 'select'>,
  table: GalaxyTableWithNotes,
  rows: readonly (number | Pick<GalaxyRow, 'id'>)[],
  owner?: number,
): Promise<Record<number, RowNotes>> {
  const ids = rows.map((row) => (typeof row === 'number' ? row : row.id));
  const notes: Record<number, RowNotes> = {};
  for (const id of ids) notes[id] = { tags: [], annotation: null, findings: [] };
  if (ids.length === 0) return notes;
  const column = `${PREFIXES[table]}_id`;
  const report = (row: number, rule: keyof typeof NOTES_IMPORT_RULES, detail: string) => {
    const { findings } = notes[row] as RowNotes;
    if (!findings.some((one) => one.rule === rule && one.detail === detail))
      findings.push({ rule, table, row, detail });
  };
  const readOwn = async (kind: 'tag' | 'annotation') => {
    const found = await database.select(`${PREFIXES[table]}_${kind}_association`, { [column]: ids });
    return found.filter((note) => {
      // Galaxy records no user for the tags that a job passes on from its inputs.
      const isOwn = owner === undefined || note.user_id == null || note.user_id === owner;
      if (!isOwn && (kind === 'tag' || note.annotation)) report(Number(note[column]), 'notes-of-others', kind);
      return isOwn;
    });
  };
  for (const tag of await readOwn('tag')) {
    const row = Number(tag[column]);
    const { tags } = notes[row] as RowNotes;
    const whole = formatTag(tag);
    const text = whole.slice(0, TAG_CHARS_MAX);
    if (text === '' || tags.includes(text)) continue;
    const fits = tags.length < TAGS_MAX && getJsonByteLength([...tags, text]) <= TAGS_BYTES_MAX;
    if (fits) tags.push(text);
    if (!fits || text !== whole) report(row, 'notes-clipped', 'tags');
  }
  for (const { annotation, [column]: row } of await readOwn('annotation')) {
    const item = notes[Number(row)] as RowNotes;
    if (typeof annotation !== 'string' || annotation === '' || item.annotation !== null) continue;
    item.annotation = clipTextToBytes(annotation, ANNOTATION_BYTES_MAX);
    if (item.annotation !== annotation) report(Number(row), 'notes-clipped', 'annotation');
  }
  return notes;
}

/** `value` is in lower case, and `user_value` as the user wrote it. */
function formatTag({ user_tname: name, value, user_value: written }: GalaxyRow): string {
  return value == null || value === '' ? String(name ?? '') : `${name ?? ''}:${written ?? value}`;
}
