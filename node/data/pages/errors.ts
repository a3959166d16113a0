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
  'bad-directive': {
    kind: 'bad-request',
    say: 'The line "{line}" in a galaxy block of the page is not a valid directive.',
    mend: 'Write it as name(argument=value), or close the block before it.',
  },
  'bad-embed': {
    kind: 'bad-request',
    say: 'The embedded HTML content "{id}" does not name an item.',
    mend: 'Write its id attribute as KIND-ID, where KIND is one of {kinds}.',
  },
  'malformed-id': {
    kind: 'malformed-id',
    say: 'The page refers to an item by the malformed id "{id}".',
    mend: 'An id is 16 lower-case hexadecimal digits. Insert the item again in the page editor.',
  },
  'not-markdown': {
    kind: 'bad-request',
    say: 'An HTML page cannot be exported as a PDF file.',
    mend: 'Print the page from a browser.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The page has {characters} characters, but the limit is {max}.',
    mend: 'Split the text into several pages.',
  },
  'too-many-ids': {
    kind: 'bad-request',
    say: 'The report refers to more than {max} items that are not part of its run.',
    mend: "Remove these ids from the workflow's report.",
  },
  'too-many': {
    kind: 'bad-request',
    say: 'You already have the maximum of {max} pages.',
    mend: 'Delete a page that you no longer need.',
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
