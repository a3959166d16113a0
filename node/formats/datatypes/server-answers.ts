/** What a server answers instead of the file that was wanted: a page, or a message as XML. Pure. */

const PAGE = /^<(?:!doctype\s+html|html|head|body|title|center|h[1-6]|script|meta)\b/i;
const ERROR = /^<(?:\w{1,40}:)?\w{0,40}(?:error|exception|fault)\w{0,40}[\s/>]/i;
/** What may stand before the first element. */
const BEFORE = /^(?:\s+|<\?[^>]{0,1000}\?>|<!--[\s\S]{0,2000}?-->)/;
const BEFORE_MAX = 20;

/** `error`: XML that speaks of an error; `xml`: any other. */
export function answerOf(text: string): 'page' | 'error' | 'xml' | undefined {
  const isXml = /^\s*<\?xml\s/.test(text);
  let rest = text.slice(0, 10_000);
  for (let parts = 0; parts < BEFORE_MAX && BEFORE.test(rest); parts++) rest = rest.replace(BEFORE, '');
  if (PAGE.test(rest)) return 'page';
  if (ERROR.test(rest)) return 'error';
  return isXml ? 'xml' : undefined;
}
