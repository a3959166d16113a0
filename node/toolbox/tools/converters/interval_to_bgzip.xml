<tool id="CONVERTER_interval_to_bgzip_0" name="Convert Interval to BGZIP" version="1.0.3" profile="24.2" hidden="true">
  <description>sorted by position</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
@SORT_RECORDS@ &&
$__table_program__ bgzip records '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="interval,gff,vcf" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output1" format="bgzip" label="${input1.name} as bgzip"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="unsorted.bed" ftype="bed"/>
      <output name="output1" ftype="bgzip" decompress="true">
        <assert_contents>
          <has_text_matching expression="left[\s\S]*overlap[\s\S]*end"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Sorts the records by position and compresses them in blocks. Comments and track lines are omitted, except for the header
of VCF.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
