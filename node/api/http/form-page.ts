/** Helpers for server-rendered form pages. */
import type { FastifyReply } from 'fastify';
import { buildContentSecurityPolicy, CSP_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';

export function renderFormPage(title: string, content: string): string {
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><link rel="stylesheet" href="/static/pages.css"></head>
<body>
<main><h1>${escapeHtml(title)}</h1>
${content}</main>
</body>
</html>
`;
}

export function sendFormPage(reply: FastifyReply, page: string): FastifyReply {
  reply.header(
    CSP_HEADER,
    buildContentSecurityPolicy({ 'default-src': "'none'", 'script-src': "'none'", 'style-src': "'self'" }),
  );
  return reply.type('text/html; charset=utf-8').header('cache-control', 'no-store').send(page);
}
