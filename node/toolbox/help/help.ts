/**
 * A wrapper's help as HTML: reStructuredText (the default) by our own renderer, of which there is none for Node that
 * would be worth its weight; Markdown by markdown-it. Nothing that a wrapper wrote becomes markup by itself: no script,
 * no handler, no picture, and links go to the web or to a mailbox.
 */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { markdownHtml } from '../../formats/markup/markdown.js';
import { dedent } from '../../formats/markup/rst/lines.js';
import { rstHtml } from '../../formats/markup/rst/rst.js';

const HELP_CHARS_MAX = 200_000;

export function helpHtml(help: string, format: string): string {
  const lines = help.slice(0, HELP_CHARS_MAX).replace(/\r\n?/g, '\n').replace(/\t/g, '        ').split('\n');
  const text = dedent(lines).join('\n');
  if (text.trim() === '') return '';
  switch (format.toLowerCase()) {
    case 'markdown':
      return markdownHtml(text);
    case 'restructuredtext':
    case 'rst':
      return rstHtml(text);
    default:
      return `<pre>${escapeHtml(text)}</pre>`;
  }
}
