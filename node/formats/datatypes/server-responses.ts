/** Recognises HTML pages and XML messages that a server may return instead of the requested file. No I/O. */

const PAGE = /^<(?:!doctype\s+html|html|head|body|title|center|h[1-6]|script|meta)\b/i;
const ERROR = /^<(?:\w{1,40}:)?\w{0,40}(?:error|exception|fault)\w{0,40}[\s/>]/i;
/** Matches whitespace, a processing instruction or a comment before the root element. */
const PROLOG = /^(?:\s+|<\?[^>]{0,1000}\?>|<!--[\s\S]{0,2000}?-->)/;
const PROLOG_PARTS_MAX = 20;

/** Classifies text as an HTML `page`, an XML `error` message or other `xml`. Undefined for anything else. */
export function classifyHtmlOrXmlResponse(text: string): 'page' | 'error' | 'xml' | undefined {
  const isXml = /^\s*<\?xml\s/.test(text);
  let rest = text.slice(0, 10_000);
  for (let parts = 0; parts < PROLOG_PARTS_MAX && PROLOG.test(rest); parts++) rest = rest.replace(PROLOG, '');
  if (PAGE.test(rest)) return 'page';
  if (ERROR.test(rest)) return 'error';
  return isXml ? 'xml' : undefined;
}
