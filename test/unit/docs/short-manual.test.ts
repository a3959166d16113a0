/** Keeps the short manual short. It consists of the pages that the first four sections of docs/README.md link. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readProjectFile } from '../../fixtures/docs/markdown.js';

const PAGES_MAX = 30;
const WORDS_MAX = 30_000;
const PAGE_WORDS_MAX = 2500;
const ADVICE = 'Move rare cases to a page in docs/reference/. Do not compress sentences.';

const parts = readProjectFile('docs/README.md').split(/^## /m).slice(1, 5);
const pages = parts
  .flatMap((part) => [...part.matchAll(/\]\(([^)#]+\.md)/g)])
  .map(([, page = '']) => join('docs', page));

function countWords(page: string): number {
  return readProjectFile(page).match(/\S+/g)?.length ?? 0;
}

describe('the short manual', () => {
  it('has its four parts, and lists each page once', () => {
    expect(parts.map((part) => part.split('\n')[0])).toEqual(['Use', 'Run a node', 'Run a network', 'Decide']);
    expect(pages.length).toBeGreaterThan(20);
    expect(pages).toEqual([...new Set(pages)]);
  });

  it('has few pages and words', () => {
    const words = pages.reduce((sum, page) => sum + countWords(page), 0);
    expect(pages.length, ADVICE).toBeLessThanOrEqual(PAGES_MAX);
    expect(words, ADVICE).toBeLessThanOrEqual(WORDS_MAX);
  });

  it('has no long page', () => {
    const long = pages.filter((page) => countWords(page) > PAGE_WORDS_MAX);
    expect(long, ADVICE).toEqual([]);
  });
});
