<tool id="CONVERTER_Bam_Bai_0" name="Convert Bam to Bai" version="1.0.1" profile="24.2" hidden="true">
  <description>with samtools index</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
ln -s '$input1' alignments.bam &&
samtools index -b alignments.bam &&
mv alignments.bam.bai '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="bam" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output1" format="bai" label="${input1.name} as bai"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="one.bam" ftype="bam"/>
      <output name="output1" ftype="bai">
        <assert_contents>
          <has_text text="BAI"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes the index of a BAM file as a dataset of its own.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
