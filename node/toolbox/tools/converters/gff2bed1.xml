<tool id="gff2bed1" name="GFF-to-BED" version="1.0.1" profile="24.2">
  <description>converter</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ gff-to-bed '$input' '$out_file1'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="gff" label="Convert this dataset"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="bed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="transcripts.gtf" ftype="gtf"/>
      <output name="out_file1" ftype="bed">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="lambda&#9;10&#9;60&#9;t1&#9;0&#9;-&#9;10&#9;60&#9;0&#9;2&#9;10,20&#9;0,30"/>
          <has_line line="lambda&#9;70&#9;80&#9;t2&#9;0&#9;-"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes GFF, GFF3 or GTF as BED. The lines with the same `transcript_id` become one line, with the exons as its blocks and
the CDS as its thick part. Every other feature gets its own line, named after its type. The score is 0.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
