/** Errors of framing and RPC between peers. An error thrown by a remote handler keeps its own code. */
import { defineErrors } from '../runtime/errors.js';

export const wireErrors = defineErrors('wire', {
  'too-large': {
    kind: 'too-large',
    say: 'A message of {bytes} bytes exceeds the limit of {limit} for the {protocol} protocol.',
    mend: 'The peer may run a version with different limits, or be faulty. Compare the versions of both peers.',
  },
  malformed: {
    kind: 'bad-request',
    say: 'A message of the {protocol} protocol is invalid: {reason}.',
    mend: 'The peer runs a different version or is faulty. Compare the versions of both peers.',
  },
  'unknown-method': {
    kind: 'not-implemented',
    say: 'The peer does not support the call {method} of the {protocol} protocol.',
    mend: 'The peer runs an older version. Upgrade it.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'Too many calls on the {protocol} protocol: the limit is {limit} {unit}.',
    mend: 'The call is retried automatically after a delay.',
  },
  timeout: {
    kind: 'timeout',
    say: 'The call {method} of the {protocol} protocol got no response within {ms} ms.',
    mend: 'The call is retried automatically if that is safe. Check that the peer is not overloaded.',
  },
  truncated: {
    kind: 'unavailable',
    say: 'A message on {protocol} was truncated after {bytes} of {expected} bytes.',
    mend: 'The connection was lost. The operation is retried automatically if that is safe.',
  },
  closed: {
    kind: 'unavailable',
    say: 'The peer {peer} closed the {protocol} stream without a response.',
    mend: 'The call is retried automatically if that is safe.',
  },
  internal: {
    kind: 'internal',
    say: 'The call {method} of the {protocol} protocol failed with an internal error on the peer.',
    mend: "See the peer's log for the cause.",
  },
  'ids-exhausted': {
    kind: 'unavailable',
    say: 'No new ids can be issued, because the next range of ids has not been saved to disk yet.',
    mend: 'Check whether the disk is full or slow. The node resumes automatically.',
  },
});
