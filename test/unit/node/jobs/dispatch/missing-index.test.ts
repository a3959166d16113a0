import { expect, it } from 'vitest';
import { findUntestedIndex } from '../../../../../node/jobs/dispatch/inputs/missing-index.js';

type Template = (first: string, second: string) => string;

const MISSING = ['first', 'second'].map((dataset) => ({ dataset, name: 'bam_index' }));
const toCommand = (script: string) => ({ script, configFiles: [], environment: {} });

it.each<[string, Template, string | undefined]>([
  ['a link', (first) => `ln -s '${first}' a.bai`, 'first'],
  ['one of two', (first, second) => `${first === 'None' ? 'index' : 'link'} && ln -s ${second} b.bai`, 'second'],
  ['a test in the template', (first) => (first === 'None' ? 'index --label None' : `ln -s ${first} a.bai`), undefined],
  ['a test in the shell', (first) => `if [ -s '${first}' ]; then ln -s '${first}' a.bai; fi`, undefined],
  ['an unused index', () => 'count --strand None', undefined],
])('judges %s', (_, template, expected) => {
  const found = findUntestedIndex(toCommand(template('None', 'None')), MISSING, ({ dataset }, path) =>
    toCommand(dataset === 'first' ? template(path, 'None') : template('None', path)),
  );
  expect(found?.dataset).toBe(expected);
});

it('checks an input that comes after many of another parameter', () => {
  const reads = Array.from({ length: 30 }, (_, at) => ({ dataset: `${at}`, parameter: 'reads', name: 'bam_index' }));
  const control = { dataset: 'control', parameter: 'control', name: 'bam_index' };
  const found = findUntestedIndex(toCommand('ln -s None c.bai'), [...reads, control], (index, path) =>
    toCommand(`ln -s ${index === control ? path : 'None'} c.bai`),
  );
  expect(found).toBe(control);
});
