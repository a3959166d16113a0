/** Tests `uploads.js`, which shows why an upload is not progressing, in a minimal fake browser. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const SCRIPT = readFileSync(join(packageRoot(), 'node/web/static/uploads.js'), 'utf8');
const UPLOADS = '/api/upload/resumable_upload/';
const full = { err_msg: 'The disk of this node is too full.', err_code: 507001 };

function openPage() {
  const shown: { text: string; close?: () => void }[] = [];
  class Xhr {
    status = 0;
    responseText = '';
    private onLoad: (() => void) | undefined;
    open(): void {}
    addEventListener(_type: 'load', run: () => void): void {
      this.onLoad = run;
    }
    send(status: number, body: unknown): void {
      this.status = status;
      this.responseText = typeof body === 'string' ? body : JSON.stringify(body);
      this.onLoad?.();
    }
  }
  const banner = () => {
    const entry: (typeof shown)[number] = { text: '' };
    return {
      style: {},
      dataset: {},
      setAttribute: () => {},
      set textContent(text: string) {
        entry.text = text;
      },
      append(button: { onclick: () => void }) {
        entry.close = button.onclick;
      },
      remove: () => shown.splice(shown.indexOf(entry), 1),
      entry,
    };
  };
  const texts: { data: string }[] = [];
  let onChange = () => {};
  /** Shows a text in the page, and returns what the script leaves of it. */
  const render = (data: string) => {
    texts.push({ data });
    onChange();
    return texts.at(-1)?.data;
  };
  const createTreeWalker = () => {
    const rest = [...texts];
    const walker = { currentNode: rest[0], nextNode: () => (walker.currentNode = rest.shift()) };
    return walker;
  };
  const window: Record<string, unknown> = {
    location: { href: 'https://node.example/', origin: 'https://node.example' },
    MutationObserver: class {
      constructor(run: () => void) {
        onChange = run;
      }
      observe(): void {}
    },
    NodeFilter: {},
    setTimeout: () => {},
    document: {
      createTreeWalker,
      createElement: (tag: string) => (tag === 'div' ? banner() : { style: {} }),
      body: { append: (part: ReturnType<typeof banner>) => shown.push(part.entry) },
    },
    XMLHttpRequest: Xhr,
    URL,
  };
  window.window = window;
  runInNewContext(SCRIPT, window);
  const call = (method: string, url: string, status: number, body: unknown = '') => {
    const request = new Xhr() as unknown as { open(...args: unknown[]): void; send(...args: unknown[]): void };
    request.open(method, url);
    request.send(status, body);
  };
  return { shown, call, render };
}

it("replaces the client's dump of a forbidden upload by the reason", () => {
  const { call, render } = openPage();
  const body = JSON.stringify({ err_msg: 'This file does not fit.' });
  call('POST', UPLOADS, 403, body);
  expect(render(`tus: unexpected response (response text: ${body}, request id: n/a)`)).toBe('This file does not fit.');
  expect(render('reads.fastq')).toBe('reads.fastq');
});

it('shows one banner with the reason for a rejected upload, until the upload continues', () => {
  const { shown, call } = openPage();
  call('POST', UPLOADS, 507, full);
  expect(shown.map(({ text }) => text)).toEqual([
    'Your upload was rejected. The disk of this node is too full. This page keeps retrying until you reload it.',
  ]);
  call('POST', UPLOADS, 507, full);
  expect(shown).toHaveLength(1);
  call('POST', UPLOADS, 201);
  expect(shown).toEqual([]);
});

it('the banner can be closed', () => {
  const { shown, call } = openPage();
  call('PATCH', `${UPLOADS}abc`, 413, full);
  shown[0]?.close?.();
  expect(shown).toEqual([]);
});

it('ignores routine TUS errors and other requests, and shows a fallback for an unreadable response', () => {
  const { shown, call } = openPage();
  for (const status of [403, 404, 409, 410]) call('HEAD', `${UPLOADS}abc`, status, full);
  call('GET', '/api/histories', 500, full);
  call('POST', `https://other.example${UPLOADS}`, 507, full);
  expect(shown).toEqual([]);
  call('POST', UPLOADS, 502, '<html>');
  expect(shown[0]?.text).toContain('The node gave no reason.');
});
