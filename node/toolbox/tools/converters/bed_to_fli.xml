<tool id="CONVERTER_bed_to_fli_0" name="Convert BED to Feature Location Index" version="1.0.0" profile="24.2" hidden="true">
  <description>for searching by name</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ bed-to-fli '$input1' '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="bed" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output1" format="fli" label="${input1.name} as fli"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="unsorted.bed" ftype="bed"/>
      <output name="output1" ftype="fli">
        <assert_contents>
          <has_text_matching expression="^31 {28}\nend\tend\tlambda:5900-5990 {6}\nleft\t"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Lists the named features with their locations, sorted by name, in lines of equal length.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
