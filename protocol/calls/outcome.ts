/**
 * `/galaxy/handover/1`, between nodes: an executor reports a job's outcome to the account's current home, from its
 * durable outbox. Acknowledged when the entry is fsynced and its blobs are at the home. See
 * docs/design/protocol/handover.md.
 */
import { z } from 'zod';
import { logEntrySchemas } from '../account/entries.js';
import { defineCall } from '../wire/rpc.js';
import { entityId } from './shapes.js';

export const reportJobOutcomeCall = defineCall({
  protocol: 'handover',
  name: 'outcome',
  request: z.object({ account: entityId, outcome: logEntrySchemas['job.outcome'] }),
  response: z.object({}),
});
