/** Renders the small status page shown when a redirect between nodes has to wait or has failed. */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

export interface InterstitialPage {
  title: string;
  /** The paragraphs of the page. */
  text: readonly string[];
  link: { url: string; text: string };
  /** An alternative to `link` that few readers need. */
  otherLink?: InterstitialPage['link'] | undefined;
  /** Delay after which the page follows `link` automatically. */
  retrySeconds?: number;
  /** Request id shown on an error page, with which an administrator can find the failure in the log. */
  request?: string;
}

export function renderInterstitialPage({
  title,
  text,
  link,
  otherLink,
  retrySeconds,
  request,
}: InterstitialPage): string {
  const url = escapeHtml(link.url);
  const id = request === undefined ? '' : `\n<p><small>Request id: ${escapeHtml(request)}</small></p>`;
  const other =
    otherLink === undefined
      ? ''
      : `\n<p><small><a href="${escapeHtml(otherLink.url)}">${escapeHtml(otherLink.text)}</a></small></p>`;
  // Prefer a script to a meta refresh, because only a script preserves the URL fragment that follow.js set.
  const retryMarkup =
    retrySeconds === undefined
      ? ''
      : `<script src="/static/galaxy-node/again.js" data-seconds="${retrySeconds}" defer></script>
<noscript><meta http-equiv="refresh" content="${retrySeconds};url=${url}"></noscript>`;
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="referrer" content="no-referrer">
<link rel="icon" href="/static/favicon.svg" type="image/svg+xml"><link rel="stylesheet" href="/static/pages.css">${retryMarkup}</head>
<body>
<main role="status"><h1>${escapeHtml(title)}</h1>
${text.map((paragraph) => `<p>${escapeHtml(paragraph)}</p>`).join('\n')}
<p><a href="${url}">${escapeHtml(link.text)}</a></p>${other}${id}</main>
</body>
</html>
`;
}
