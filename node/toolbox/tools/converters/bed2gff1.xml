<tool id="bed2gff1" name="BED-to-GFF" version="2.0.0" profile="24.2">
  <description>converter</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ bed-to-gff '$input' '$out_file1' no-header
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bed" label="Convert this dataset"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="gff"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="spliced.bed" ftype="bed"/>
      <output name="out_file1" ftype="gff">
        <assert_contents>
          <has_n_lines n="7"/>
          <has_line line="lambda&#9;bed2gff&#9;mRNA&#9;301&#9;400&#9;0&#9;-&#9;.&#9;mRNA minus;"/>
          <has_line line="lambda&#9;bed2gff&#9;exon&#9;361&#9;400&#9;0&#9;-&#9;.&#9;exon minus;"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes each interval as a feature of GFF version 2, with its name as the feature's type and group. A line with the blocks
of BED12 becomes an mRNA and its exons. Columns that are not BED's own, such as a peak's p-value, become attributes. Starts
grow by one, because BED counts bases from 0 and GFF from 1.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
