/**
 * This folder renders wrapper help as HTML: reStructuredText (the default) with our own renderer, since Node has no
 * lightweight one, and Markdown with markdown-it. Raw HTML, scripts and images are never emitted, and only web and
 * mailto links are allowed.
 */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { renderMarkdownToHtml } from '../../formats/markup/markdown.js';
import { dedent } from '../../formats/markup/rst/lines.js';
import { renderRstToHtml } from '../../formats/markup/rst/rst.js';

const HELP_CHARS_MAX = 200_000;

export function renderToolHelp(help: string, format: string): string {
  const lines = help.slice(0, HELP_CHARS_MAX).replace(/\r\n?/g, '\n').replace(/\t/g, '        ').split('\n');
  const text = dedent(lines).join('\n');
  if (text.trim() === '') return '';
  switch (format.toLowerCase()) {
    case 'markdown':
      return renderMarkdownToHtml(text);
    case 'restructuredtext':
    case 'rst':
      return renderRstToHtml(text);
    default:
      return `<pre>${escapeHtml(text)}</pre>`;
  }
}
