/** Errors of the health and metrics endpoints. */
import { defineErrors } from '../../runtime/errors.js';

export const healthAndMetricsEndpointErrors = defineErrors('monitor', {
  off: {
    kind: 'not-found',
    say: 'Metrics are turned off.',
    mend: 'Set the option metrics.listen for a separate port, or metrics.token to read them here with a bearer token. Then restart.',
  },
  'other-port': {
    kind: 'not-found',
    say: 'Metrics are served on a separate port.',
    mend: 'Use the address in the option metrics.listen, or set metrics.token to read metrics on this port with a bearer token.',
  },
  'bad-token': {
    kind: 'unauthenticated',
    say: 'The token for metrics is missing or wrong.',
    mend: 'Send the header "Authorization: Bearer TOKEN" with the value of the option metrics.token.',
  },
  'only-get': {
    kind: 'bad-request',
    say: 'This endpoint is read-only.',
    mend: 'Use GET or HEAD.',
  },
  'no-such-path': {
    kind: 'not-found',
    say: 'This port is for monitoring only.',
    mend: 'Request /metrics, /healthz or /readyz.',
  },
  'cannot-listen': {
    kind: 'bad-request',
    say: 'Metrics cannot be served on {address}: {reason}.',
    mend: 'Set the option metrics.listen to another address or port.',
  },
});
