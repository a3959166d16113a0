<tool id="CONVERTER_vcf_to_vcf_bgzip_0" name="Convert VCF to VCF_BGZIP" version="1.0.3" profile="24.2" hidden="true">
  <description>with its index</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <!-- The index is created with bcftools. -->
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ bgzip '$input1' '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="vcf" label="Choose VCF file"/>
  </inputs>
  <outputs>
    <data name="output1" format="vcf_bgzip" label="${input1.name} compressed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="calls.vcf" ftype="vcf"/>
      <output name="output1" ftype="vcf_bgzip" file="calls.vcf" decompress="true"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Compresses variant calls in blocks. An index is created too.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
