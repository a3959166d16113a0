/** Lists the long work on histories that is under way at this node, so that its user can watch it. Nothing is stored. */
import type { AccountView } from '../../../protocol/account/records.js';

export interface WorkSubject {
  /** The start of a sentence that the history's name completes, such as "Copying". */
  action: string;
  /** The ids of the histories that the work reads or changes. */
  histories: readonly string[];
  /** The name to show, if it is not that of one of the account's histories. */
  name?: string | undefined;
}

/** Work is `waiting` for earlier work, and has changed nothing while it is `preparing`. */
export type WorkPhase = 'waiting' | 'preparing' | 'saving' | 'sending';

/** `fraction` runs from 0 to 1 in each phase, and is omitted while the amount of work is unknown. */
export type ProgressReporter = (phase: WorkPhase, fraction?: number) => void;

export interface WorkProgress {
  /** Distinguishes the work that this process has begun. */
  id: number;
  title: string;
  phase: WorkPhase;
  percent: number | null;
}

interface Work extends Omit<WorkProgress, 'title'> {
  subject: WorkSubject;
}

export class ProgressBoard {
  private readonly accounts = new Map<string, Set<Work>>();
  private lastId = 0;

  /** The work is listed from its first report until `end` is called. Work without a subject is never listed. */
  open(account: string, subject: WorkSubject | undefined): { report: ProgressReporter; end(): void } {
    let work: Work | undefined = subject && { id: ++this.lastId, subject, phase: 'waiting', percent: null };
    return {
      report: (phase, fraction) => {
        if (work === undefined) return;
        Object.assign(work, { phase, percent: fraction === undefined ? null : Math.floor(100 * fraction) });
        this.accounts.getOrInsertComputed(account, () => new Set()).add(work);
      },
      end: () => {
        const listed = this.accounts.get(account);
        if (work && listed?.delete(work) && listed.size === 0) this.accounts.delete(account);
        work = undefined;
      },
    };
  }

  list(view: AccountView): WorkProgress[] {
    return Array.from(this.accounts.get(view.account) ?? [], ({ subject, ...work }) => ({
      ...work,
      title: describeWork(view, subject),
    }));
  }
}

export function describeWork(view: AccountView, { action, histories, name }: WorkSubject): string {
  const shown = name ?? (histories.length === 1 ? view.get('history', histories[0] ?? '')?.name : undefined);
  return shown === undefined ? `${action} your histories` : `${action} "${shown}"`;
}
