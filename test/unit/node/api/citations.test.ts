/** Tests the BibTeX that stands for a DOI, and the repair of wrappers' BibTeX. */
import { expect, it } from 'vitest';
import { serializeCitations } from '../../../../node/api/serializers/citation.js';

const cite = (...dois: string[]) => serializeCitations(dois.map((content) => ({ type: 'doi', content })));

it('writes one BibTeX entry for a DOI in any case', () => {
  const content = '@misc{10.1000/a_b,\n  doi = {10.1000/a_b},\n  url = {https://doi.org/10.1000/a_b}\n}';
  expect(cite('10.1000/A_B', '10.1000/a_b')).toEqual([{ format: 'bibtex', type: 'doi', content, doi: '10.1000/a_b' }]);
});

it('encodes the characters that would end the entry or start markup', () => {
  expect(cite('10.1000/a,}<1>#')[0]?.content).toBe(
    '@misc{10.1000/a___1__,\n  doi = {10.1000/a,%7D%3C1%3E#},\n  url = {https://doi.org/10.1000/a%2C%7D%3C1%3E%23}\n}',
  );
});

const bibtex = (content: string) => serializeCitations([{ type: 'bibtex', content }])[0]?.content;

it.each([
  ['@Manual{, title = {A {b}, c = d}, year = 2015}', '@Manual{reference,\n  title = {A {b}, c = d},\n  year = 2015\n}'],
  ['@misc{\n a: b, title = "A" year = "2015"}', '@misc{a,\n  title = "A",\n  year = "2015"\n}'],
  ['@misc(a, title = A b}, note = "c")', '@misc{a,\n  title = {A b},\n  note = "c"\n}'],
])('repairs %j', (given, repaired) => {
  expect(bibtex(given)).toBe(repaired);
});

it.each([
  '@misc{a, title = "M{\\"u}ller", month = jan,\n}',
  '@misc{a, title = "A" # "b"}',
  '@misc{a, x = 1}\n@misc{b, x = 2}',
])('leaves %j unchanged', (given) => expect(bibtex(given)).toBe(given));
