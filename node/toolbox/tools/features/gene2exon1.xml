<tool id="gene2exon1" name="Gene BED To Exon/Intron/Codon BED" version="1.0.0" profile="24.2">
  <description>expander</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ gene-parts '$input1' '$out_file1' $region
  ]]></command>
  <inputs>
    <param name="region" type="select" label="Extract">
      <option value="transcribed">Coding Exons + UTR Exons</option>
      <option value="coding">Coding Exons only</option>
      <option value="utr5">5'-UTR Exons</option>
      <option value="utr3">3'-UTR Exons</option>
      <option value="intron">Introns</option>
      <option value="codon">Codons</option>
    </param>
    <param name="input1" type="data" format="bed" label="from" help="Genes as BED with 12 columns."/>
  </inputs>
  <outputs>
    <data name="out_file1" format="bed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="region" value="utr5"/>
      <param name="input1" value="spliced.bed" ftype="bed"/>
      <output name="out_file1" ftype="bed">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="lambda&#9;100&#9;110&#9;plus&#9;0&#9;+"/>
          <has_line line="lambda&#9;380&#9;400&#9;minus&#9;0&#9;-"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Splits each gene into its parts, and writes a line for each part with the gene's name and strand.

The dataset needs all 12 columns of BED: columns 7 and 8 give the coding region, and columns 11 and 12 the sizes and
starts of the exons. Any other line fails the job.

- A gene without a coding region is divided into its two UTRs at the position in column 7.
- **Codons** follow the reading frame from the start of the coding region. One that an intron divides is omitted.

**Example**

The gene

    chr1  100  200  abc  0  +  110  190  0  2  20,30,  0,70,

has these coding exons:

    chr1  110  120  abc  0  +
    chr1  170  190  abc  0  +
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
