<tool id="samtools_fastx" name="Samtools fastx" version="1.16.1" profile="24.2">
  <description>extract FASTA or FASTQ from alignment files</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_3695</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
@ADDTHREADS@
@SORT_MEMORY@
#set $fasta_out = str($output_fmt_cond.output_fmt_select) == 'fasta'
#set $command = 'fasta' if $fasta_out else 'fastq'
#set $ending = '.fasta' if $fasta_out else '.fastq.gz'
#set $wanted = str($outputs).split(',')
#if $reference
#set $fasta = $reference
@LINK_FASTA@
#end if
#if $input.is_of_type('qname_sorted.bam')
ln -s '$input' by_name.bam &&
#else
samtools sort -n -@ \$addthreads -m \${sort_memory}M -T "\${TMPDIR:-.}/sort" -l 1 -O bam
  #if $reference
--reference reference.fa
  #end if
-o by_name.bam '$input' &&
#end if
samtools $command -@ \$addthreads $read_numbering
#if not $fasta_out
  #if str($output_fmt_cond.default_quality) != ''
-v $output_fmt_cond.default_quality
  #end if
$output_fmt_cond.ilumina_casava $output_fmt_cond.output_quality
#end if
#if $copy_tags
-T '${copy_tags}'
#end if
#if str($inclusive_filter) not in ('', 'None')
-f ${sum([int($flag) for $flag in str($inclusive_filter).split(',')])}
#end if
#if str($exclusive_filter) not in ('', 'None')
-F ${sum([int($flag) for $flag in str($exclusive_filter).split(',')])}
#else
-F 0
#end if
-0 unpaired$ending
-1 forward$ending
-2 reverse$ending
-s single$ending
by_name.bam > rest.txt
#if 'other' in $wanted
&& mv unpaired$ending '$nonspecific'
#end if
#if 'r1' in $wanted
&& mv forward$ending '$forward'
#end if
#if 'r2' in $wanted
&& mv reverse$ending '$reverse'
#end if
#if 'st' in $wanted
&& mv single$ending '$singletons'
#end if
  ]]></command>
  <inputs>
    <param name="input" type="data" format="sam,bam,unsorted.bam,qname_sorted.bam,cram" label="SAM/BAM/CRAM dataset"/>
    <conditional name="output_fmt_cond">
      <param name="output_fmt_select" type="select" label="Output format">
        <option value="fastqsanger.gz" selected="true">Compressed FASTQ</option>
        <option value="fasta">FASTA</option>
      </param>
      <when value="fastqsanger.gz">
        <param name="default_quality" argument="-v" type="integer" optional="true" min="0" max="93" label="Default quality for bases without one"/>
        <param name="output_quality" argument="-O" type="boolean" truevalue="-O" falsevalue="" label="Use original qualities (OQ tag) if present"/>
        <param name="ilumina_casava" argument="-i" type="boolean" truevalue="-i" falsevalue="" label="Add Casava 1.8 fields to the read names"/>
      </when>
      <when value="fasta"/>
    </conditional>
    <param name="outputs" type="select" multiple="true" display="checkboxes" label="What to write">
      <option value="r1" selected="true">First reads of pairs</option>
      <option value="r2" selected="true">Second reads of pairs</option>
      <option value="other">Reads that are neither first nor second (single-end reads)</option>
      <option value="st">Paired reads whose mate is missing</option>
    </param>
    <expand macro="flags" name="inclusive_filter" argument="-f" label="Only reads with all of these flags"/>
    <param name="exclusive_filter" argument="-F" type="select" multiple="true" optional="true" label="Exclude reads with any of these flags">
      <option value="4">Read is unmapped</option>
      <option value="8">Mate is unmapped</option>
      <option value="256" selected="true">Alignment is not primary</option>
      <option value="512">Read fails quality checks</option>
      <option value="1024">Read is a duplicate</option>
      <option value="2048" selected="true">Alignment is supplementary</option>
    </param>
    <param name="read_numbering" type="select" label="Names of the reads">
      <option value="" selected="true">Append /1 and /2 where reads of a pair would have one name in one file</option>
      <option value="-n">Leave them as they are</option>
      <option value="-N">Always append /1 or /2</option>
    </param>
    <expand macro="tag_list" name="copy_tags" argument="-T" label="Copy these tags to the names"/>
    <param name="reference" type="data" format="fasta,fasta.gz" optional="true" label="Reference sequence" help="Needed for reading most CRAM."/>
  </inputs>
  <outputs>
    <data name="nonspecific" format="fastqsanger.gz" label="${tool.name} on ${on_string}: single-end reads">
      <filter>'other' in outputs</filter>
      <change_format>
        <when input="output_fmt_cond.output_fmt_select" value="fasta" format="fasta"/>
      </change_format>
    </data>
    <data name="forward" format="fastqsanger.gz" label="${tool.name} on ${on_string}: forward reads">
      <filter>'r1' in outputs</filter>
      <change_format>
        <when input="output_fmt_cond.output_fmt_select" value="fasta" format="fasta"/>
      </change_format>
    </data>
    <data name="reverse" format="fastqsanger.gz" label="${tool.name} on ${on_string}: reverse reads">
      <filter>'r2' in outputs</filter>
      <change_format>
        <when input="output_fmt_cond.output_fmt_select" value="fasta" format="fasta"/>
      </change_format>
    </data>
    <data name="singletons" format="fastqsanger.gz" label="${tool.name} on ${on_string}: reads without partner">
      <filter>'st' in outputs</filter>
      <change_format>
        <when input="output_fmt_cond.output_fmt_select" value="fasta" format="fasta"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="2">
      <param name="input" value="one.bam" ftype="bam"/>
      <param name="read_numbering" value="-n"/>
      <output name="forward" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_line_matching expression="^@r[0-9]+$" n="183"/>
        </assert_contents>
      </output>
      <output name="reverse" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_line_matching expression="^@r[0-9]+$" n="183"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="3">
      <param name="input" value="first.sam" ftype="sam"/>
      <conditional name="output_fmt_cond">
        <param name="output_fmt_select" value="fasta"/>
      </conditional>
      <param name="outputs" value="r1,st,other"/>
      <param name="read_numbering" value="-N"/>
      <output name="forward" ftype="fasta">
        <assert_contents>
          <has_line_matching expression="^>r[0-9]+/1$" min="10" max="40"/>
        </assert_contents>
      </output>
      <output name="singletons" ftype="fasta">
        <assert_contents>
          <has_line_matching expression="^>r[0-9]+/[12]$" min="1" max="20"/>
        </assert_contents>
      </output>
      <output name="nonspecific" ftype="fasta">
        <assert_contents>
          <has_size size="0"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Extracts reads from alignments. The first and second reads of pairs go to two datasets, in the same order. Single reads
and reads without a mate are written separately. Alignments are first sorted by name if necessary. Reads mapped to the
reverse strand are restored to their original orientation.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
