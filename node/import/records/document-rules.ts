/** The rules for workflows, invocations, pages, visualisations and preferences that cannot arrive as they were. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { validateDraftEntry } from '../../../protocol/log/draft-check.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { ImportFinding } from '../context.js';
import type { NOTES_IMPORT_RULES } from './row-notes.js';

export const DOCUMENT_IMPORT_RULES = {
  'document-damaged':
    'An invocation, a setting or a user-defined tool cannot be read, or is too large. It is left out.',
  'document-name-clipped': 'The name of a workflow, page or visualisation keeps its first 1024 characters.',
  'document-without-content': 'A workflow, page or visualisation has no version or revision. It is not listed.',
  'document-current-revision':
    'The current version or revision was not the newest. It is repeated as the newest, so that it stays current.',
  'workflow-unreadable':
    'A workflow version is damaged, or has a step of an unknown type. It cannot be run or edited, but its download has the whole definition, to correct and import again.',
  'workflow-lost':
    'A workflow version is too large or too deeply nested to store. A version without steps takes its place, so that the others keep their numbers. Download it from Galaxy before you finish.',
  'workflow-repaired':
    'A repeated label in a workflow version gets a number, and a connection that cannot work is removed.',
  'workflow-fixed-data':
    "A workflow step names a dataset or collection. Galaxy does not record who chose it, so it is treated as another author's choice, and the user must select the data again.",
  'workflow-bookmark': "A bookmark of another user's workflow is left out. The workflow stays shared.",
  'invocation-unfinished':
    'An invocation was still being scheduled. It arrives as cancelled with the jobs that it has, and is never continued here. A later run replaces it if Galaxy has finished it.',
  'invocation-details':
    'Some of the parameters or messages of an invocation have no counterpart, or are too large. They are left out or shortened; its jobs keep their own parameters.',
  'page-hidden-item':
    "A shared page embeds an invocation, an earlier workflow version or another user's item. Readers see an item only if its owner has shared it, and no earlier versions.",
  'page-not-shared': 'A page embeds too many private collections to keep them all private. The page is not shared.',
  'visualization-unreadable':
    'The settings of a visualisation cannot be read, or are too large. That revision keeps at most the dataset that it shows.',
  'genome-build-unreadable':
    'The chromosome lengths of a custom build cannot be read. The build is left out, and a later run tries again.',
  'preference-left-out':
    'A preference has no counterpart here, and is left out. This includes the extra preferences, which may contain passwords.',
  'preference-kept':
    'An account that existed before the import has its own value of a preference, or a custom build with that key. It keeps it.',
  'user-data-left-out':
    "A user's ratings, notifications, addresses, forms, tool tags, chats, stored credentials, and own file sources and object stores are left out.",
};

export type NotesRule = keyof typeof NOTES_IMPORT_RULES;
export type FindingReporter = (finding: ImportFinding) => void;
/** Reports a finding about one row. */
export type DocumentReporter = (rule: keyof typeof DOCUMENT_IMPORT_RULES | NotesRule, detail?: string) => void;

export function createRowReporter(report: FindingReporter, table: string, row: number): DocumentReporter {
  return (rule, detail) =>
    report({
      rule,
      table,
      row,
      ...(detail === undefined ? {} : { detail }),
      ...(rule === 'workflow-lost' && { isTemporary: true }),
    });
}

/** Returns the drafts if all of them are valid. Otherwise it reports why not, and returns undefined. */
export function tryBuildDrafts(
  build: () => DraftLogEntry[],
  onDamage: (reason: string) => void,
): DraftLogEntry[] | undefined {
  try {
    const drafts = build();
    for (const draft of drafts) validateDraftEntry(draft);
    return drafts;
  } catch (error) {
    // The parser's own message quotes the text, which may contain a secret.
    onDamage(error instanceof SyntaxError ? 'a column does not contain valid JSON' : describeError(error));
    return undefined;
  }
}
