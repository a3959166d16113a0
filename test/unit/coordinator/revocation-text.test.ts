import { expect, it } from 'vitest';
import { coordinatorErrors } from '../../../coordinator/errors.js';

it('names all losses when it refuses a revocation', () => {
  const losses = `${'Only Lyon has 1 change. '.repeat(20)}Its drain has not finished`;
  expect(coordinatorErrors('loss-not-accepted', { name: 'Lyon', losses }).message).toContain(losses);
});
