<tool id="bedtools_sortbed" name="bedtools SortBED" version="2.30.0" profile="24.2">
  <description>order the intervals</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bedtools_macros.xml</import>
    <token name="@ORDER_GENOME@"><![CDATA[
#set $genome = $order.genome
@GENOME@
    ]]></token>
  </macros>
  <expand macro="bedtools_facts">
    <edam_operations>
      <edam_operation>operation_3802</edam_operation>
    </edam_operations>
  </expand>
  <expand macro="bedtools_requirements"/>
  <command detect_errors="exit_code"><![CDATA[
#if str($order.option) == '-g'
@ORDER_GENOME@
#end if
#set $datasets = [$input]
@PROVIDE_INTERVALS@
bedtools sort -i $files[0]
#if str($order.option) == '-g'
-g genome.txt
#else
$order.option
#end if
#if 'Score' in str($order.option)
## bedtools compares scores as text, and so puts 80 above 1000.
#set $score = 6 if $input.is_of_type('gff', 'vcf') else 5
$header > by_text &&
LC_ALL=C awk '/^(\#|(track|browser) )/ { print; next } { print > "records" } END { printf "" > "records" }' by_text > '$output' &&
LC_ALL=C sort -s -T . -t "\$(printf '\t')" -k1,1 -k${score},${score}g${'r' if str($order.option).endswith('D') else ''} records >> '$output'
#else
$header > '$output'
#end if
  ]]></command>
  <inputs>
    <param name="input" type="data" format="@INTERVALS@" label="Sort the following BED, bedGraph, GFF or VCF file"/>
    <conditional name="order">
      <param name="option" type="select" label="Sort by">
        <option value="" selected="true">chromosome, then by start position (asc)</option>
        <option value="-sizeA">feature size in ascending order</option>
        <option value="-sizeD">feature size in descending order</option>
        <option value="-chrThenSizeA">chromosome, then by feature size (asc)</option>
        <option value="-chrThenSizeD">chromosome, then by feature size (desc)</option>
        <option value="-chrThenScoreA">chromosome, then by score (asc)</option>
        <option value="-chrThenScoreD">chromosome, then by score (desc)</option>
        <option value="-g">the order of the chromosomes in a genome, then by start position</option>
      </param>
      <when value=""/>
      <when value="-sizeA"/>
      <when value="-sizeD"/>
      <when value="-chrThenSizeA"/>
      <when value="-chrThenSizeD"/>
      <when value="-chrThenScoreA"/>
      <when value="-chrThenScoreD"/>
      <when value="-g">
        <expand macro="genome"/>
      </when>
    </conditional>
    <param argument="-header" type="boolean" truevalue="-header" falsevalue="" label="Write the header of the input first"/>
  </inputs>
  <outputs>
    <data name="output" format_source="input" metadata_source="input" label="${tool.name} on ${on_string}">
      <change_format>
        <expand macro="plain_vcf" input="input"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="unsorted.bed" ftype="bed"/>
      <output name="output" file="marks.bed" ftype="bed"/>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="marks.bed" ftype="bed"/>
      <conditional name="order">
        <param name="option" value="-sizeD"/>
      </conditional>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_text_matching expression="^lambda\t150\t300\tmiddle"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="unsorted.bed" ftype="bed"/>
      <conditional name="order">
        <param name="option" value="-g"/>
        <conditional name="genome">
          <param name="genome_select" value="fasta"/>
          <param name="file" value="lambda.fa.gz" ftype="fasta.gz"/>
        </conditional>
      </conditional>
      <output name="output" file="marks.bed" ftype="bed"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Sorts intervals by chromosome and start, or by size or score. Chromosomes are in alphabetical order unless a genome file
specifies the order.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
