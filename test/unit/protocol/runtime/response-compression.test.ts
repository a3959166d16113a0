import { describe, expect, it } from 'vitest';
import { mayCompressResponse } from '../../../../protocol/runtime/http/response-compression.js';

const JSON_TYPE = { 'content-type': 'application/json; charset=utf-8' };
const HTML_TYPE = { 'content-type': 'text/html; charset=utf-8' };
const decide = (headers: object, payload: unknown = '{}', request: object = {}) =>
  mayCompressResponse({ request: { method: 'GET', headers: {}, ...request }, headers: { ...headers }, payload });

describe('the policy for responses', () => {
  it.each([JSON_TYPE, HTML_TYPE, { 'content-type': 'application/vnd.galaxy.history.contents.stats+json' }])(
    'compresses %o',
    (type) => expect(decide(type)).toBe(true),
  );

  it.each([
    ['a download', { ...JSON_TYPE, 'content-disposition': 'attachment' }],
    ['a file that offers ranges', { ...JSON_TYPE, 'accept-ranges': 'bytes' }],
    ['a range', { ...JSON_TYPE, 'content-range': 'bytes 0-1/9' }],
    ['a preview of known length', { ...HTML_TYPE, 'content-length': 9 }],
    ['an event stream', { 'content-type': 'text/event-stream' }],
    ['plain text', { 'content-type': 'text/plain' }],
  ])('leaves %s as it is', (_what, headers) => expect(decide(headers)).toBe(false));

  it('leaves a page with the CSRF token, and one that cannot be searched for it', () => {
    expect(decide(HTML_TYPE, '<input name="session_csrf_token" value="1">')).toBe(false);
    expect(decide(HTML_TYPE, new ReadableStream())).toBe(false);
  });

  it('leaves what another site has requested', () => {
    const from = (site: string) => decide(JSON_TYPE, '{}', { headers: { 'sec-fetch-site': site } });
    expect(['same-origin', 'none', 'same-site', 'cross-site'].map(from)).toEqual([true, true, false, false]);
  });
});
