<tool id="CONVERTER_bed_gff_or_vcf_to_bigwig_0" name="Convert BED, GFF, or VCF to BigWig" version="1.0.1" profile="24.2" hidden="true">
  <description>as coverage</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <requirements>
    <requirement type="package" version="2.30.0">bedtools</requirement>
  </requirements>
  <version_command>bedtools --version</version_command>
  <command detect_errors="exit_code"><![CDATA[
## bedtools recognises a VCF file by its first line.
#if $input.is_of_type('vcf')
echo '\#\#fileformat=VCFv4.2' > features &&
#end if
#if $input.is_of_type('bed')
@BED_RECORDS@
bed_records '$input' records &&
#else
LC_ALL=C awk '/^\#\#FASTA/ { exit } NF && !/^(\#|(track|browser)[ \t])/' '$input' > records &&
#end if
$__table_program__ check-chromosomes records /dev/null '$chromInfo' &&
LC_ALL=C sort -S 128M -T . -k1,1 records >> features &&
bedtools genomecov -bg -i features -g '$chromInfo'
#if $input.ext in ['bed', 'gff', 'gff3', 'gtf']
-split
#end if
> items &&
$__table_program__ bigwig items '$output' '$chromInfo' 256 1024
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bed,gff,vcf" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="bigwig" label="${input.name} as bigwig"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="unsorted.bed" ftype="bed" dbkey="lambda"/>
      <output name="output" ftype="bigwig">
        <assert_contents>
          <has_text text="lambda"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="calls.vcf" ftype="vcf" dbkey="lambda"/>
      <output name="output" ftype="bigwig">
        <assert_contents>
          <has_text text="lambda"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Counts the features that cover each base. The dataset needs a genome build whose chromosome lengths the node knows.
  ]]></help>
  <expand macro="cite_bigwig"/>
</tool>
