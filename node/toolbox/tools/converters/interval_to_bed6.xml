<tool id="CONVERTER_interval_to_bed6_0" name="Convert Genomic Intervals To Strict BED6" version="1.0.1" profile="24.2" hidden="true">
  <description>with six columns</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ interval-to-bed '$input1' '$output1' '$input1.ext' bed6 @INTERVAL_COLUMNS@
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="interval" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output1" format="bed6" label="${input1.name} as bed6"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="marks.bed" ftype="bed"/>
      <output name="output1" ftype="bed6">
        <assert_contents>
          <has_line line="lambda&#9;150&#9;300&#9;middle&#9;20&#9;-"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes genomic intervals as BED with six columns. Values that follow BED's rules are kept. Missing
and other ones get a default, such as a score of 0. A line that is no interval fails the job.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
