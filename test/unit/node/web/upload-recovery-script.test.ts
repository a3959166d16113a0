/** Tests `upload-recovery.js` in a minimal fake browser, whose node has lost the first upload. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const SCRIPT = readFileSync(join(packageRoot(), 'node/web/static/upload-recovery.js'), 'utf8');
const ORIGIN = 'https://node.example';
const UPLOADS = '/api/upload/resumable_upload/';

function openPage() {
  const seen = { resent: '', banner: '' };
  class Xhr {
    status = 200;
    offset = 0;
    onEnd = () => {};
    open(_method: string, _path: string): void {}
    setRequestHeader(_name: string, _value: number): void {}
    getResponseHeader = () => String(this.offset);
    addEventListener(_type: 'loadend', run: () => void): void {
      this.onEnd = run;
    }
    send(_body?: Blob): void {
      this.onEnd();
    }
  }
  const fetch = async (input: Request | string, init?: RequestInit): Promise<Response> => {
    if (input instanceof Request)
      return (await input.text()).includes('lost')
        ? new Response('no finished upload', { status: 404 })
        : new Response();
    if (init?.method === 'HEAD') return new Response(null, { status: 404 });
    if (init?.body instanceof Blob) seen.resent += await init.body.text();
    return new Response(null, { headers: { location: `${UPLOADS}new`, 'upload-offset': String(seen.resent.length) } });
  };
  const galaxyUploadBanner = { show() {}, hide() {}, keep: (banner: string) => Object.assign(seen, { banner }) };
  const window = { fetch, galaxyUploadBanner, galaxyUploads: { isBusy: (): boolean => false } };
  const time = { nowMs: 0 };
  const browser = { URL, Blob, Request, XMLHttpRequest: Xhr, location: { href: ORIGIN }, addEventListener() {} };
  runInNewContext(SCRIPT, { ...browser, window, Date: { now: () => time.nowMs } });
  /** Sends a chunk at `offset`, or without a text learns that the upload has reached it. */
  const send = (offset: number, text?: string) => {
    const request = Object.assign(new Xhr(), { offset });
    request.open(text === undefined ? 'HEAD' : 'PATCH', `${UPLOADS}lost`);
    request.setRequestHeader('Upload-Offset', offset);
    request.send(text === undefined ? undefined : new Blob([text]));
  };
  const claim = async () => {
    const body = JSON.stringify({ file: { session_id: 'lost', name: 'reads.txt' } });
    const { status } = await window.fetch(new Request(`${ORIGIN}/api/tools/fetch`, { method: 'POST', body }));
    return { status, ...seen };
  };
  return { send, claim, time, isBusy: window.galaxyUploads.isBusy };
}

it('sends a file again whose first chunk was cut short', async () => {
  const { send, claim } = openPage();
  send(0, 'abcd');
  send(2);
  send(2, 'cdef');
  expect(await claim()).toEqual({ status: 200, resent: 'abcdef', banner: '' });
});

it.each(['middle', 'end'])('names the file instead if another tab has sent its %s', async (part) => {
  const { send, claim } = openPage();
  send(0, 'ab');
  send(4);
  if (part === 'middle') send(4, 'ef');
  expect(await claim()).toEqual({ status: 404, resent: '', banner: expect.stringContaining('reads.txt') });
});

it('is no longer busy with an upload that has been abandoned, until that continues', () => {
  const { send, time, isBusy } = openPage();
  send(0, 'ab');
  time.nowMs += 60_000;
  expect(isBusy()).toBe(true);
  time.nowMs += 60_000;
  expect(isBusy()).toBe(false);
  send(2);
  expect(isBusy()).toBe(true);
});
