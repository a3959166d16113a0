<tool id="CONVERTER_sam_to_unsorted_bam" name="Convert SAM to BAM without sorting" version="1.0.1" profile="24.2" hidden="true">
  <description>in the same order</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
samtools view -@ \$addthreads -b --no-PG '$input' > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="sam" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="unsorted.bam" label="${input.name} as unsorted.bam"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="first.sam" ftype="sam"/>
      <output name="output" ftype="unsorted.bam" decompress="true">
        <assert_contents>
          <has_text text="SN:lambda"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes alignments as BAM and keeps their order.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
