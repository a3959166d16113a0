/** Error definitions for pages. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const pageErrors = defineErrors('pages', {
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} on this node.', mend: 'Check the id.' },
  'not-accessible': {
    kind: 'forbidden',
    say: 'Page is not accessible by user.',
    mend: 'If you were sent a link to the page, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': { kind: 'not-owner', say: 'You do not own this page.', mend: '' },
  'no-title': { kind: 'bad-request', say: 'A page needs a title.', mend: 'Enter a title.' },
  'no-content': {
    kind: 'bad-request',
    say: 'The text of the page is missing.',
    mend: 'Send the text in the "content" field.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The page has {characters} characters, but the limit is {max}.',
    mend: 'Split the text into several pages.',
  },
  'too-many': {
    kind: 'bad-request',
    say: 'You already have the maximum of {max} pages.',
    mend: 'Edit an existing page instead.',
  },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The page identifier "{slug}" is invalid.',
    mend: 'Use lower-case letters, digits and single hyphens.',
  },
  'slug-taken': {
    kind: 'bad-request',
    say: 'You already use the identifier "{slug}" for another page.',
    mend: 'Choose a different identifier.',
  },
});
