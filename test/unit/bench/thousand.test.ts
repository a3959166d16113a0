import { describe, expect, it } from 'vitest';
import { gatewayErrors } from '../../../coordinator/errors.js';
import { toGatewayErrorResponse } from '../../../coordinator/http/error-responses.js';
import { classifyHttpResponse } from '../../bench/thousand/client.js';
import { computeJainIndex, summarizeLoadTest, UserJobObservations } from '../../bench/thousand/summary.js';

const job = (id: string, state: string, update_time = 'noon') => ({ id, state, update_time });

/**
 * Builds the observations of a user whose jobs were submitted at time 1000, started after these waits, and succeeded.
 */
function served(...waits: number[]): UserJobObservations {
  const book = new UserJobObservations();
  for (const [number, wait] of waits.entries()) {
    book.accepted.set(`j${number}`, 1000);
    book.lastWords.set(`j${number}`, { startedAt: 1000 + wait, hasOutput: true });
  }
  book.saw(waits.map((_, number) => job(`j${number}`, 'ok')));
  return book;
}

describe('the load test summary', () => {
  it("computes the Jain index over each user's mean wait, and percentiles over all jobs", () => {
    expect(summarizeLoadTest([served(10, 90), served(50, 50)])).toMatchObject({ finished: 4, jain: 1, waitP99Ms: 90 });
    expect(summarizeLoadTest([served(10, 10), served(30, 30)]).jain).toBeCloseTo(0.8);
    expect([computeJainIndex([7, 0, 0, 0]), computeJainIndex([0, 0]), computeJainIndex([])]).toEqual([0.25, 1, 0]);
  });

  it('reports a final state once if it changes, repeats, reverts or disappears', () => {
    const book = served(1, 1, 1, 1, 1);
    const later = [job('j0', 'ok'), job('j1', 'error'), job('j2', 'ok', 'night'), job('j3', 'queued')];
    book.saw(later);
    book.saw(later);
    book.saw(['j0', 'j1', 'j2', 'j3', 'j4'].map((id) => job(id, 'ok')));
    expect(summarizeLoadTest([book]).doubleEnds).toEqual([
      'j1 was ok at noon, then error at noon',
      'j2 was ok at noon, then ok at night',
      'j3 was ok at noon, then queued',
      'j4 was ok at noon, then not listed',
    ]);
  });

  it('distinguishes finished, failed, lost and surplus jobs', () => {
    const book = new UserJobObservations();
    for (const id of ['good', 'empty', 'bad', 'stuck', 'gone']) book.accepted.set(id, 0);
    book.lastWords.set('good', { startedAt: 5, hasOutput: true }).set('empty', { startedAt: 5, hasOutput: false });
    book.saw([job('good', 'running')]);
    book.saw([job('good', 'ok'), job('empty', 'ok'), job('bad', 'error'), job('stuck', 'queued'), job('more', 'ok')]);
    expect(summarizeLoadTest([book])).toMatchObject({
      accepted: 5,
      finished: 1,
      failed: ['empty is ok but has no output or start time', 'bad ended as error'],
      lost: ['gone is not listed', 'stuck is still queued'],
      doubleEnds: [],
      surplus: 1,
    });
  });
});

it('classifies a submission interrupted at the node as unanswered, and one that reached no node as refused', () => {
  const replyTo = (error: Error) => {
    const { status, body, retryAfter } = toGatewayErrorResponse(error, 3000);
    return classifyHttpResponse(status, JSON.stringify(body), String(retryAfter));
  };
  expect(replyTo(gatewayErrors('node-failed')).kind).toBe('unanswered');
  expect(replyTo(gatewayErrors('no-node'))).toMatchObject({ kind: 'refused', againMs: 3000 });
  expect(replyTo(gatewayErrors('key-revoked')).kind).toBe('wrong');
});
