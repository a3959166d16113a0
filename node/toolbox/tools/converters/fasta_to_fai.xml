<tool id="CONVERTER_fasta_to_fai" name="Convert FASTA to fai file" version="1.0.1" profile="24.2" hidden="true">
  <description>with samtools faidx</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
ln -s '$input' sequences.fa &&
samtools faidx sequences.fa &&
mv sequences.fa.fai '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="fasta" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="fai" label="${input.name} as fai"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="lambda.fa" ftype="fasta"/>
      <output name="output" ftype="fai">
        <assert_contents>
          <has_text text="lambda&#9;6000&#9;"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes the index of a FASTA file.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
