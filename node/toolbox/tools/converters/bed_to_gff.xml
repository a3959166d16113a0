<tool id="CONVERTER_bed_to_gff_0" name="Convert BED to GFF" version="2.0.1" profile="24.2" hidden="true">
  <description>of version 2</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ bed-to-gff '$input1' '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="bed" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output1" format="gff" label="${input1.name} as gff"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="marks.bed" ftype="bed"/>
      <output name="output1" ftype="gff">
        <assert_contents>
          <has_line line="lambda&#9;bed2gff&#9;middle&#9;151&#9;300&#9;20&#9;-&#9;.&#9;middle;"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes each interval as a GFF feature. A line of twelve columns becomes an mRNA and its exons. Columns that
are not BED's own become attributes.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
