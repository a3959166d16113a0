/**
 * Records the last export of a history as a finished job, because Galaxy's clients wait for one. The archive itself is
 * generated on download.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { getContentsDigest, withContentsDigest } from './exports.js';
import { buildFinishedJobDrafts, EXPORT_HISTORY_TOOL_ID } from './import-job.js';

export class HistoryExportJobRecorder {
  constructor(private readonly deps: { log: Pick<AccountLog, 'append'>; clock: Clock }) {}

  /**
   * Returns a history's last export. `name` is its download id; `isCurrent` is false if the history has changed since.
   */
  last(view: AccountView, history: string): { job: string; name: string; isCurrent: boolean } | undefined {
    const job = view.get('job', jobId(history));
    if (job === undefined) return undefined;
    const { export: stored, contents } = job.params;
    const name = typeof contents === 'string' ? withContentsDigest(String(stored), contents) : String(stored);
    return { job: job.id, name, isCurrent: view.changedAt(history) <= job.applied };
  }

  /**
   * Records an export and returns its job id. A history has only one export job, so exports do not fill the job list.
   */
  async record(account: string, history: string, name: string, node: string): Promise<string> {
    const id = jobId(history);
    // Older releases reject an id with a digest, so that has its own key.
    const contents = getContentsDigest(name);
    const params = { export: withContentsDigest(name), ...(contents && { contents }) };
    await this.deps.log.append(account, (now) => {
      const last = this.last(now, history);
      if (last?.name === name && last.isCurrent) return [];
      const createdAt = now.get('job', id)?.createdAt ?? this.deps.clock.now();
      return buildFinishedJobDrafts({ id, tool: EXPORT_HISTORY_TOOL_ID, history, params, createdAt }, node);
    });
    return id;
  }
}

function jobId(history: string): string {
  return deriveEntityId(history, 'export');
}
