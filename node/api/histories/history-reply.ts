/** Serialises a single history as an HTTP response. */
import type { FastifyReply } from 'fastify';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { Histories } from '../../data/histories/histories.js';
import { serializeHistoryJson } from '../serializers/history-response.js';
import type { ResponseFieldSelection } from '../serializers/keys.js';

export type HistoryHttpResponder = (
  reply: FastifyReply,
  view: AccountView,
  record: HistoryRecord,
  wanted?: ResponseFieldSelection,
) => Promise<Buffer>;

export function createHistoryHttpResponder(
  histories: Pick<Histories, 'catchUp' | 'own' | 'stats'>,
): HistoryHttpResponder {
  return async (reply, view, record, wanted = {}) => {
    await histories.catchUp(view, [record]);
    // Re-read the history after the await, so that the client never gets stale fields with a new update time.
    const now = histories.own(view, record.id);
    const json = serializeHistoryJson(view, now, histories.stats(view, now), wanted);
    reply.type('application/json; charset=utf-8');
    return json;
  };
}
