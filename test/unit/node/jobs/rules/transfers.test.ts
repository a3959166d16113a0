import { expect, it } from 'vitest';
import {
  type ClassifiedUploadItem,
  classifyUpload,
  listDownloadUrls,
} from '../../../../../node/jobs/rules/transfers.js';

const url = (text: string) => ({ source: { kind: 'url', url: text } }) as const;
const web = url('https://example.org/a');
const pasted = { source: { kind: 'text', text: 'a' } } as const;
const linked = { ...url('gxfiles://lab/a'), link: { node: 'n', nodeName: 'N' } };

it.each<[string, ClassifiedUploadItem[], [isTransfer: boolean, hasLocalBytes: boolean, mayMove: boolean]]>([
  ['a URL', [web], [true, false, true]],
  ['a file of a source', [url('gxfiles://lab/a')], [true, false, true]],
  ['pasted text', [pasted], [false, true, false]],
  ['a deferred URL', [{ ...web, isDeferred: true }], [false, false, false]],
  ['a linked file', [linked], [false, true, false]],
  ['embedded content', [url('base64://YQ==')], [false, true, false]],
  ['a URL beside pasted text', [pasted, web], [true, true, true]],
  ['a URL as an extra file', [{ ...pasted, extra: [{ path: 'a', ...web }] }], [true, true, true]],
  ['a URL beside a linked file', [linked, web], [true, true, false]],
  ['a URL beside embedded content', [url('base64://YQ=='), web], [true, true, false]],
])('classifies %s', (_what, items, [isTransfer, hasLocalBytes, mayMove]) => {
  expect(classifyUpload(items)).toEqual({ isTransfer, hasLocalBytes, mayMove });
});

it('lists only the URLs that the job itself downloads', () => {
  const deferred = { ...url('https://example.org/later'), isDeferred: true };
  expect(listDownloadUrls([pasted, linked, deferred, web])).toEqual([web.source.url]);
});
