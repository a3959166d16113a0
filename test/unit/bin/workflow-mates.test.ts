import { describe, expect, it } from 'vitest';
import { pairMateFiles } from '../../../bin/node-commands/workflow/mates.js';

/** Pairs files with the given names, and returns each pair as `SAMPLE=FORWARD+REVERSE`. */
function pair(names: string, isListed = false): string {
  const paths = names.split(' ').map((name) => `${name}.fastq.gz`);
  const pairs = pairMateFiles(paths, isListed);
  const text =
    'wrong' in pairs ? pairs.wrong : pairs.map((one) => `${one.name}=${one.forward}+${one.reverse}`).join(' ');
  return text.replaceAll('.fastq.gz', '');
}

describe('the files of a folder', () => {
  it.each([
    ['A_R1_L001 A_R1_L002 A_R2_L001 A_R2_L002', 'A_L001=A_R1_L001+A_R2_L001 A_L002=A_R1_L002+A_R2_L002'],
    ['A_S1_L001_R1_001 A_S1_L001_R2_001', 'A_S1_L001=A_S1_L001_R1_001+A_S1_L001_R2_001'],
    ['s_1_R1 s_1_R2 s_2_R1 s_2_R2', 's_1=s_1_R1+s_1_R2 s_2=s_2_R1+s_2_R2'],
    ['SRR1_1 SRR1_2 SRR2_1 SRR2_2', 'SRR1=SRR1_1+SRR1_2 SRR2=SRR2_1+SRR2_2'],
    ['a.1 a.2', 'a=a.1+a.2'],
    ['a_read_1 a_read_2', 'a=a_read_1+a_read_2'],
    ['liverR1 liverR2', 'liver=liverR1+liverR2'],
    ['a-forward a-reverse b-forward b-reverse', 'a=a-forward+a-reverse b=b-forward+b-reverse'],
    ['a_1_F a_1_R a_2_F a_2_R', 'a_1=a_1_F+a_1_R a_2=a_2_F+a_2_R'],
    ['a_1_1 a_1_2 a_3_1 a_3_2', 'a_1=a_1_1+a_1_2 a_3=a_3_1+a_3_2'],
    ['R1 R2', 'reads=R1+R2'],
  ])('%s are paired', (names, pairs) => expect(pair(names)).toBe(pairs));

  it.each([
    ['A_R1_L001 A_R1_L002', 'marked with R1 and R2, but A_R1_L001 has no single mate'],
    ['A_R1_1 A_R1_2', 'marked with R1 and R2, but A_R1_1 has no single mate'],
    ['s_1_R1 s_2_R1', 'marked with R1 and R2, but s_1_R1 has no single mate'],
    ['a_R1 a_R2 b_R1', 'b_R1 has no single mate'],
    ['a_R1 a_R2 b_1 b_2', 'mark all of them in the same way'],
    ['sample1 sample2', 'do not form any'],
    ['a_1_1 a_1_2 a_2_1 a_2_2', 'in two ways: a_1_1 with a_1_2, or a_1_1 with a_2_1'],
    ['wt_R1_1 wt_R1_2 wt_R2_1 wt_R2_2', 'in two ways'],
  ])('%s are rejected', (names, reason) => expect(pair(names)).toContain(reason));
});

describe('files that the user names one by one', () => {
  it.each([
    ['a_1_1 a_1_2 a_2_1 a_2_2', 'a_1=a_1_1+a_1_2 a_2=a_2_1+a_2_2'],
    ['wt_R1_1 wt_R1_2', 'wt_R1=wt_R1_1+wt_R1_2'],
    ['b1 b2 a1 a2', 'b=b1+b2 a=a1+a2'],
  ])('settle by their order what the names %s leave open', (names, pairs) => expect(pair(names, true)).toBe(pairs));

  it('do not make mates of two lanes', () => {
    expect(pair('A_R1_L001 A_R1_L002 A_R2_L001 A_R2_L002', true)).toContain('A_R1_L001+A_R2_L001');
    expect(pair('A_R1_L001 A_R1_L002', true)).toContain('no single mate');
  });
});
