/** Renders Markdown tool help as HTML with markdown-it. Raw HTML, images and unsafe links are disabled. */
import MarkdownIt from 'markdown-it';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { getSafeLinkUrl } from './html.js';

const markdown = new MarkdownIt('default', { html: false, linkify: true, typographer: false });

// Allow only safe URL schemes, both in explicit links and in automatically detected URLs.
markdown.validateLink = (address) => getSafeLinkUrl(address) !== undefined;
// Render images as text: a wrapper's image folder is not served, and a remote image would reveal the reader to another
// site.
markdown.renderer.rules.image = (tokens, index) => {
  const token = tokens[index];
  return `[image: ${escapeHtml(
    token?.content ||
      String(token?.attrGet('src') ?? '')
        .split('/')
        .at(-1) ||
      '',
  )}]`;
};
markdown.renderer.rules.link_open = (tokens, index) =>
  `<a href="${escapeHtml(String(tokens[index]?.attrGet('href') ?? ''))}" target="_blank" rel="noopener noreferrer">`;
// Omit the language class, which is text controlled by the help's author.
markdown.renderer.rules.fence = (tokens, index) =>
  `<pre><code>${escapeHtml(tokens[index]?.content ?? '')}</code></pre>\n`;

// Omit the `style` attribute that aligns a table column.
markdown.renderer.rules.th_open = () => '<th>';
markdown.renderer.rules.td_open = () => '<td>';

export function renderMarkdownToHtml(text: string): string {
  return markdown.render(text);
}
