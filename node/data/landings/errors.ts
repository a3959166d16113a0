/** Error definitions for landing requests. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const landingRequestErrors = defineErrors('landings', {
  'not-found': {
    kind: 'not-found',
    say: 'The landing request {uuid} was not found.',
    mend: 'It may have expired. Follow the link on the website that sent you here again.',
  },
  'must-claim': {
    kind: 'conflict',
    say: 'The landing request {uuid} must be claimed before it is used.',
    mend: 'Claim the request with a POST, or open the link on the website that created it.',
  },
  claimed: {
    kind: 'forbidden',
    say: 'The landing request {uuid} has already been claimed.',
    mend: 'Return to the website that sent you here and follow its link again.',
  },
  'not-yours': { kind: 'forbidden', say: 'Another user has claimed the landing request {uuid}.', mend: '' },
  'no-secret': {
    kind: 'bad-request',
    say: 'A client_secret is required to claim the landing request {uuid}.',
    mend: 'Open the complete link from the website that sent you here.',
  },
  'wrong-secret': {
    kind: 'forbidden',
    say: 'The client_secret for the landing request {uuid} is incorrect.',
    mend: 'Open the complete link from the website that sent you here.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The landing request is too large: it has {bytes} bytes, and the limit is {bytesMax}.',
    mend: 'Include fewer files in the request.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'This node has too many unclaimed landing requests.',
    mend: 'Try again later.',
  },
});
