/**
 * Records tool requests that clients query later (`POST /api/jobs`). The jobs are created before the response is sent,
 * so a record mainly lists their ids.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, ToolRequestRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { getLongPayloadBytesMax } from '../../../protocol/log/long-entries.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { jobErrors } from '../errors.js';
import type { SubmittedJob } from '../job.js';

const BY_HISTORY: RecordGrouping<'toolRequest'> = { kind: 'toolRequest', keyOf: ({ history }) => history };

export interface ToolRunRequestServiceDeps {
  log: Pick<AccountLog, 'append' | 'acceptsLongEntries'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

const JOBS_PER_PART = 1000;
/** The space for the rest of a request's entry. */
const OTHER_FIELDS_BYTES = 16 * 1024;

export class ToolRunRequestService {
  constructor(private readonly deps: ToolRunRequestServiceDeps) {}

  async note(
    account: string,
    history: string,
    request: JsonObject,
    { jobs: submitted, implicit }: { jobs: readonly SubmittedJob[]; implicit?: Record<string, string> | undefined },
  ): Promise<string> {
    const id = this.deps.ids.next();
    const jobs = submitted.map(({ job }) => job);
    const bytesMax = getLongPayloadBytesMax(this.deps.log);
    const fits = Buffer.byteLength(JSON.stringify(request)) <= bytesMax - OTHER_FIELDS_BYTES;
    const { inputs: _left, ...rest } = request;
    const payload = {
      id,
      history,
      createdAt: this.deps.clock.now(),
      request: fits ? request : rest,
      ...(implicit ? { implicit } : {}),
    };
    const parts = Array.from({ length: Math.ceil(jobs.length / JOBS_PER_PART) }, (_, part) => ({
      type: 'tool_request.jobs',
      payload: { id, part, epoch: 0, attempt: 0, jobs: jobs.slice(part * JOBS_PER_PART, (part + 1) * JOBS_PER_PART) },
    }));
    await this.deps.log.append(account, () => [{ type: 'tool_request.created', payload }, ...parts]);
    return id;
  }

  /**
   * Returns a tool request by id.
   * @throws `jobs/request-unknown`
   */
  get(view: AccountView, id: string): ToolRequestRecord {
    const record = view.get('toolRequest', id);
    if (record === undefined) throw jobErrors('request-unknown', { id });
    return record;
  }

  ofHistory(view: AccountView, history: string): ToolRequestRecord[] {
    return listRecordGroup(view, BY_HISTORY, history);
  }
}
