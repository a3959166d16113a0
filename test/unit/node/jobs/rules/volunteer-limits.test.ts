import { expect, it } from 'vitest';
import { checkJobFitsVolunteer } from '../../../../../node/jobs/rules/volunteer-limits.js';
import type { Tool } from '../../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../../protocol/account/records.js';

function check(command: string, params: JsonObject = {}, packages: string[] = []) {
  const requirements = packages.map((name) => ({ name, version: undefined, type: 'package' }));
  return checkJobFitsVolunteer({ action: 'command', requirements } as Tool, { params } as JobRecord, command);
}

it.each([
  ['mkdir x && /usr/bin/curl -o x "$A"', 'the tool uses curl'],
  ['(fasterq-dump SRR1)', 'the tool uses fasterq-dump'],
  ['blastn -db nt -remote', 'the tool uses -remote'],
  ['Rscript run.R\ndownload.file(address, "x")', 'the tool uses download.file'],
  ['tabix ftp://example.org/a.vcf.gz 1:1-2', 'the command has a URL'],
  ['run\nreference: https://example.org/hg38.fa', 'the command has a URL'],
  ['run\n// see https://example.org\nread_csv("https://example.org/a.csv")', 'the command has a URL'],
  ["sed 's/ # / /' a/* && echo see below && tabix https://example.org/a.gz", 'the command has a URL'],
  ['get https://doi.org/10.5281/zenodo.1', 'the command has a URL'],
  ['wget https://doi.org/10.1000/1', 'the tool uses wget'],
])('a job with the command %j stays at a node', (command, reason) => {
  expect(check(command)).toBe(`${reason}, and jobs on volunteers have no network`);
});

it('a URL in a nested parameter, or a package for downloads, keeps a job at a node', () => {
  expect(check('run', { list: [{ from: 'see HTTPS://example.org' }] })).toMatch(/^a parameter has a URL/);
  expect(check('python fetch.py', {}, ['python', 'entrez-direct'])).toMatch(/^the tool uses entrez-direct/);
});

it.each([
  "bwa mem ref.fa 'curl.fq' --no-prefetch | samtools sort",
  '# See https://example.org, or use wget to get it.\nsort x',
  'echo \'<svg xmlns="http://www.w3.org/2000/svg">\' file:///ref.fa',
  'run\nprint("Method: https://doi.org/10.1000/1")',
  'run\nprint("Please cite our paper (https://example.org/paper)")',
  'run\n{"citation": "https://example.org/paper"}',
  'run\nx <- 1 # from https://example.org\n//https://example.org\n/* after\nhttps://example.org */',
  'run\n<!-- https://example.org --><a href="https://example.org">x</a> [x](https://example.org)',
])('a job with the command %j fits a volunteer', (command) => {
  expect(check(command, { name: 'curl' }, ['samtools'])).toBeUndefined();
});
