<tool id="samtools_stats" name="Samtools stats" version="1.16.1" profile="24.2">
  <description>generate statistics for BAM dataset</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_2238</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
#set $alignments = $input
@LINK_ALIGNMENTS@
#if $reference
#set $fasta = $reference
@LINK_FASTA@
#end if
#if $targets
@BED_RECORDS@
bed_records '$targets' targets.bed &&
awk -F '\t' '{ printf "%s\t%.0f\t%s\n", \$1, \$2 + 1, \$3 }' targets.bed > targets.tabular &&
#end if
samtools stats -@ \$addthreads
#if $reference
--ref-seq reference.fa
#end if
#if str($coverage.selector) == 'yes'
--coverage '${coverage.min},${coverage.max},${coverage.step}'
#end if
$remove_dups $remove_overlaps $sparse --insert-size $insert_size --most-inserts $most_inserts --trim-quality $trim_quality
--GC-depth ${'%.1f' % float(str($gc_depth))} --cov-threshold $cov_threshold
#if str($read_length) != ''
--read-length $read_length
#end if
#if str($require_flags) not in ('', 'None')
-f ${sum([int($flag) for $flag in str($require_flags).split(',')])}
#end if
#if str($exclude_flags) not in ('', 'None')
-F ${sum([int($flag) for $flag in str($exclude_flags).split(',')])}
#end if
#if $read_group
-I '${read_group}'
#end if
#if $targets
-t targets.tabular
#end if
$alignment_file > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="sam,bam,unsorted.bam,qname_sorted.bam,cram" label="SAM/BAM/CRAM dataset"/>
    <conditional name="coverage">
      <param name="selector" argument="--coverage" type="select" label="Set coverage distribution">
        <option value="no" selected="true">No: from 1 to 1000 in steps of 1</option>
        <option value="yes">Yes</option>
      </param>
      <when value="no"/>
      <when value="yes">
        <param name="min" type="integer" value="1" min="1" label="Minimum coverage"/>
        <param name="max" type="integer" value="1000" min="1" label="Maximum coverage"/>
        <param name="step" type="integer" value="1" min="1" label="Step"/>
      </when>
    </conditional>
    <param argument="--remove-dups" type="boolean" truevalue="--remove-dups" falsevalue="" label="Leave out duplicates"/>
    <param argument="--remove-overlaps" type="boolean" truevalue="--remove-overlaps" falsevalue="" label="Count overlaps of the reads of a pair once"/>
    <param argument="--sparse" type="boolean" truevalue="--sparse" falsevalue="" label="Exclude insert sizes that do not occur"/>
    <expand macro="flags" name="require_flags" argument="-f" label="Only reads with all of these flags set"/>
    <expand macro="flags" name="exclude_flags" argument="-F" label="Leave out reads with any of these flags set"/>
    <expand macro="name_text" name="read_group" argument="-I" label="Only this read group or sample"/>
    <param argument="--read-length" type="integer" optional="true" min="1" label="Only reads of this length"/>
    <param argument="--insert-size" type="integer" value="8000" min="1" label="Maximum insert size"/>
    <param argument="--most-inserts" type="float" value="0.99" min="0" max="1" label="Report only the main part of inserts"/>
    <param argument="--trim-quality" type="integer" value="0" min="0" label="BWA's trimming parameter"/>
    <param name="gc_depth" argument="--GC-depth" type="float" value="20000" min="1" label="Size of the bins for GC and depth"/>
    <param argument="--cov-threshold" type="integer" value="0" min="0" label="Only bases with more coverage than this count as covered in target regions"/>
    <param name="targets" argument="-t" type="data" format="bed" optional="true" label="Target regions" help="A BED dataset."/>
    <param name="reference" type="data" format="fasta,fasta.gz" optional="true" label="Reference sequence" help="Needed for the depth by GC content, for mismatches per cycle, and for reading most CRAM."/>
  </inputs>
  <outputs>
    <data name="output" format="txt" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <param name="exclude_flags" value="256,2048"/>
      <output name="output" ftype="txt">
        <assert_contents>
          <has_line_matching expression="^SN\tsequences:\t366$"/>
          <has_line_matching expression="^SN\treads mapped:\t363$"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="two.bam" ftype="bam"/>
      <conditional name="coverage">
        <param name="selector" value="yes"/>
        <param name="max" value="50"/>
        <param name="step" value="5"/>
      </conditional>
      <param name="remove_dups" value="true"/>
      <param name="reference" value="lambda.fa" ftype="fasta"/>
      <param name="targets" value="genes.bed" ftype="bed"/>
      <output name="output">
        <assert_contents>
          <has_text text="MPC&#9;"/>
          <has_text text="percentage of target genome with coverage"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Computes statistics of alignments: a summary (lines that begin with `SN`), and tables of qualities, lengths, insert
sizes, indels, coverage, GC content and more. Each table begins with a comment that describes its columns.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
