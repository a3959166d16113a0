/** Decides which workflow runs are shared by link. See docs/design/decisions/105-shared-runs.md. All functions are pure. */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type {
  AccountView,
  HistoryRecord,
  InvocationRecord,
  WorkflowRecord,
} from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { buildShareableUpdate, getSharingStart } from './sharing-start.js';

/** An outermost invocation, with the two items that are shared along with it. */
export interface ShareableRun {
  root: InvocationRecord;
  history: HistoryRecord;
  workflow: WorkflowRecord;
}

/** Tells a run's link from the others that a caller has opened, which begin with an id. */
const LINK = /^run([0-9a-f]{16})/;

/** Returns the run that contains an invocation; undefined unless its history and workflow are the account's and exist. */
export function findShareableRun(view: AccountView, invocation: string): ShareableRun | undefined {
  const root = view.get('invocation', invocation);
  if (root?.parent) return findShareableRun(view, root.parent.invocation);
  const history = root && view.get('history', root.history);
  const workflow = root && view.get('workflow', root.workflow);
  if (!root || !history || !workflow || history.deleted || history.purged || workflow.deleted) return undefined;
  return { root, history, workflow };
}

/** Whether a run has a link, and the links of its history and workflow have been neither withdrawn nor changed since. */
export function isRunShared(view: AccountView, run: ShareableRun): boolean {
  const sharedAt = view.stampOf?.('invocation', run.root.id, 'linkSecret');
  if (sharedAt === undefined) return false;
  return (['history', 'workflow'] as const).every((kind) => {
    const record = { ...run[kind], published: false };
    const start = getSharingStart(view, kind, record, { account: undefined, hasLink: Boolean(record.importable) });
    return start < sharedAt && (view.stampOf?.(kind, record.id, 'slug') ?? '') < sharedAt;
  });
}

/** Builds the entries that share a run. `createSecret` returns random hexadecimal text. */
export function buildRunSharingDrafts(
  view: AccountView,
  run: ShareableRun,
  createSecret: () => string,
): DraftLogEntry[] {
  if (isRunShared(view, run)) return [];
  const opened = (['history', 'workflow'] as const).flatMap((kind) => {
    const { importable, published, slug } = run[kind];
    // A slug from the title, or that of a withdrawn link, would lead others to the run's data.
    const keepsSlug = slug && (importable || published);
    const fields = { ...(!importable && { importable: true }), ...(!keepsSlug && { slug: createSecret() }) };
    return importable && slug ? [] : buildShareableUpdate(kind, run[kind], fields);
  });
  return [...opened, { type: 'invocation.shared', payload: { id: run.root.id, linkSecret: createSecret() } }];
}

/** Identifies a run's link among those that a caller has opened, like `getSharingLinkKey`. */
export function getRunLinkKey({ id, linkSecret = '' }: Pick<InvocationRecord, 'id' | 'linkSecret'>): string {
  return `run${id}${deriveEntityId(id, 'link', linkSecret)}`;
}

/** Returns the ids of the runs whose links a caller has opened. The links may have been withdrawn. */
export function listLinkedRunIds(links: ReadonlySet<string> = new Set()): string[] {
  return [...new Set([...links].flatMap((link) => LINK.exec(link)?.[1] ?? []))];
}
