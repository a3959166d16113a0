<tool id="CONVERTER_interval_to_bed_0" name="Convert Genomic Intervals To BED" version="1.0.0" profile="24.2" hidden="true">
  <description>with the usual columns</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ interval-to-bed '$input1' '$output1' '$input1.ext' bed @INTERVAL_COLUMNS@
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="interval" label="Choose intervals"/>
  </inputs>
  <outputs>
    <data name="output1" format="bed" label="${input1.name} as BED"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="marks.interval" ftype="interval"/>
      <output name="output1" ftype="bed">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line line="lambda&#9;10&#9;200&#9;region_0&#9;0&#9;+"/>
          <has_line line="lambda&#9;2000&#9;3000&#9;region_2&#9;0&#9;+"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes genomic intervals as BED, with all their columns. Lines that begin with the chromosome, start and end stay as they
are. Others get BED's six columns from those that the dataset's attributes name, followed by the remaining ones. Comments
and a row of titles are omitted, and any other line that is no interval fails the job.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
