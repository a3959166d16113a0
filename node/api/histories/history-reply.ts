/** Serialises a single history as an HTTP response. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { Histories } from '../../data/histories/histories.js';
import { isWebClient } from '../http/web-client.js';
import { serializeHistoryJson } from '../serializers/history-response.js';
import type { ResponseFieldSelection } from '../serializers/keys.js';

export type HistoryHttpResponder = (
  reply: FastifyReply,
  view: AccountView,
  record: HistoryRecord,
  wanted?: ResponseFieldSelection,
) => Promise<Buffer>;

/** Whether the caller owns the history. Undefined for the web client, which would show it as the author's name. */
export function getCallerOwnsHistoryFlag(request: FastifyRequest, view: AccountView): boolean | undefined {
  return isWebClient(request) ? undefined : view.account === request.caller.account;
}

export function createHistoryHttpResponder(
  histories: Pick<Histories, 'catchUp' | 'own' | 'stats'>,
): HistoryHttpResponder {
  return async (reply, view, record, wanted = {}) => {
    await histories.catchUp(view, [record]);
    // Re-read the history after the await, so that the client never gets stale fields with a new update time.
    const now = histories.own(view, record.id);
    const json = serializeHistoryJson(
      view,
      now,
      histories.stats(view, now),
      wanted,
      getCallerOwnsHistoryFlag(reply.request, view),
    );
    reply.type('application/json; charset=utf-8');
    return json;
  };
}
