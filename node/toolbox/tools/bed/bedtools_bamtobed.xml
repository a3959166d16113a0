<tool id="bedtools_bamtobed" name="bedtools BAM to BED" version="2.30.0" profile="24.2">
  <description>converter</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bedtools_macros.xml</import>
  </macros>
  <expand macro="bedtools_facts">
    <edam_operations>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <expand macro="bedtools_requirements">
    <requirement type="package" version="1.16.1">samtools</requirement>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@SORT_MEMORY@
#if str($output_type.option) == '-bedpe' and not $input.is_of_type('qname_sorted.bam')
samtools sort -n -@ \$addthreads -m \${sort_memory}M -T "\${TMPDIR:-.}/sort" -l 1 -O bam -o by_name.bam '$input' &&
#else
ln -s '$input' by_name.bam &&
#end if
bedtools bamtobed $output_type.option
#if str($output_type.option) == '-bedpe'
$output_type.mate1 $output_type.ed
#else
$cigar
#if str($output_type.score) == 'tag'
-tag '$output_type.tag'
#elif str($output_type.score) == 'ed'
-ed
#end if
#end if
-i by_name.bam > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bam,unsorted.bam,qname_sorted.bam" label="Convert the following BAM file to BED"/>
    <conditional name="output_type">
      <param name="option" type="select" label="What type of BED output would you like">
        <option value="" selected="true">Create a 6-column BED file</option>
        <option value="-bed12">Create a full, 12-column "blocked" BED file</option>
        <option value="-bedpe">Create a paired-end, BEDPE format</option>
        <option value="-split">Create an interval for each part of spliced alignments (-split)</option>
        <option value="-splitD">The same, split at deletions too (-splitD)</option>
      </param>
      <when value="">
        <expand macro="score"/>
      </when>
      <when value="-bed12">
        <expand macro="score"/>
      </when>
      <when value="-bedpe">
        <param argument="-mate1" type="boolean" truevalue="-mate1" falsevalue="" label="Always write mate one first"/>
        <param argument="-ed" type="boolean" truevalue="-ed" falsevalue="" label="Use the edit distance of both mates as score" help="Otherwise the lower of the two mapping qualities."/>
      </when>
      <when value="-split">
        <expand macro="score"/>
      </when>
      <when value="-splitD">
        <expand macro="score"/>
      </when>
    </conditional>
    <param argument="-cigar" type="boolean" truevalue="-cigar" falsevalue="" label="Add the CIGAR string to the BED entry as a seventh column" help="Not in BEDPE."/>
  </inputs>
  <outputs>
    <data name="output" format="bed" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="output_type.option" value="-bedpe" format="bedpe"/>
        <when input="output_type.option" value="-bed12" format="bed12"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="output_type">
        <param name="option" value=""/>
        <param name="score" value="tag"/>
        <param name="tag" value="NM"/>
      </conditional>
      <param name="cigar" value="true"/>
      <output name="output" ftype="bed">
        <assert_contents>
          <has_n_lines n="364"/>
          <has_n_columns n="7"/>
          <has_line_matching expression="lambda\t[0-9]+\t[0-9]+\tr[0-9]+/[12]\t[0-9]+\t[+-]\t[0-9MIDSH]+" n="364"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="output_type">
        <param name="option" value="-bedpe"/>
        <param name="mate1" value="true"/>
      </conditional>
      <output name="output" ftype="bedpe">
        <assert_contents>
          <has_n_columns n="10"/>
          <has_n_lines min="175" max="185"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="by_name.bam" ftype="qname_sorted.bam"/>
      <conditional name="output_type">
        <param name="option" value="-bed12"/>
      </conditional>
      <output name="output" ftype="bed12">
        <assert_contents>
          <has_n_columns n="12"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Converts alignments to intervals with chromosome, start, end, read name, score and strand. Unmapped reads are omitted.
For BEDPE, the alignments are first sorted by name if necessary.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
