<tool id="CONVERTER_bedgraph_to_bigwig" name="Convert BedGraph to BigWig" version="1.0.1" profile="24.2" hidden="true">
  <description>without the items beyond a chromosome</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ wiggle '$input' items '$chromInfo' -clip &&
@SORT_ITEMS@ &&
$__table_program__ bigwig items '$output' '$chromInfo' 256 1024
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bedgraph" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="bigwig" label="${input.name} as bigwig"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="signal.bedgraph" ftype="bedgraph" dbkey="lambda"/>
      <output name="output" ftype="bigwig">
        <assert_contents>
          <has_text text="lambda"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes values along a genome as bigWig. The dataset needs a genome build whose chromosome lengths the node knows, such as a
custom build. Items may come in any order, but must not overlap.
  ]]></help>
  <expand macro="cite_bigwig"/>
</tool>
