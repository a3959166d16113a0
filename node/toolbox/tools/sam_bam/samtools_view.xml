<tool id="samtools_view" name="Samtools view" version="1.16.1" profile="24.2">
  <description>- reformat, filter, or subsample SAM, BAM or CRAM</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_3695</edam_operation>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
#set $alignments = $input
#set $mode = str($output.selector)
#set $f = $filter
#set $by_index = str($f.regions.selector) == 'manual' and str($f.regions.how) == 'index'
#if $by_index
@PREPARE_INDEXED@
#else
@LINK_ALIGNMENTS@
#end if
#if $reference
#set $fasta = $reference
@LINK_FASTA@
#end if
#if str($f.regions.selector) == 'bed'
@BED_RECORDS@
bed_records '${f.regions.bedfile}' regions.bed &&
#end if
#if $f.names
ln -s '${f.names}' names.txt &&
#end if
#set $written = ['selected']
samtools view -@ \$addthreads
#if $mode == 'count'
-c
#elif $mode == 'header'
-H
#elif $mode == 'sam'
-O sam $output.with_header
#elif $mode == 'cram'
-O cram
#else
-O bam
#end if
#if $reference
-T reference.fa
#end if
-q $f.quality -m $f.min_length
#if str($f.require_flags) not in ('', 'None')
-f ${sum([int($flag) for $flag in str($f.require_flags).split(',')])}
#end if
#if str($f.exclude_flags) not in ('', 'None')
-F ${sum([int($flag) for $flag in str($f.exclude_flags).split(',')])}
#end if
#if str($f.exclude_all_flags) not in ('', 'None')
-G ${sum([int($flag) for $flag in str($f.exclude_all_flags).split(',')])}
#end if
#if $f.read_group
-r '${f.read_group}'
#end if
#if $f.library
-l '${f.library}'
#end if
#if $f.tag
-d '${f.tag}'
#end if
#if $f.names
-N names.txt
#end if
#if $f.expression
--expr='${f.expression}'
#end if
#if str($f.regions.selector) == 'bed'
-L regions.bed
#elif $by_index
-M
#end if
#if str($subsample.selector) == 'fraction'
--subsample $subsample.fraction --subsample-seed $subsample.seed
#end if
#if $tags.remove
-x '${tags.remove}'
#end if
#if $tags.keep
--keep-tag '${tags.keep}'
#end if
#if $mode in ('bam', 'cram', 'sam') and $output.rest
  #silent $written.append('rest')
-U rest
#end if
-o selected -- $alignment_file
#if $by_index
  #for $region in str($f.regions.regions).replace(',', ' ').split()
'$region'
  #end for
#end if
#for $file in $written
  #if $mode == 'cram'
## The CRAM writer records the full path of the reference, which is in a folder that is deleted after the job.
&& samtools reheader --no-PG -c "sed 's/\tUR:[^\t]*//'" $file > ${file}.cram && mv ${file}.cram $file
  #end if
#end for
&& mv selected '$outputsam'
#if 'rest' in $written
&& mv rest '$unselected'
#end if
  ]]></command>
  <inputs>
    <param name="input" type="data" format="sam,bam,unsorted.bam,qname_sorted.bam,cram" label="SAM/BAM/CRAM data set"/>
    <conditional name="output">
      <param name="selector" type="select" label="What would you like to write?">
        <option value="bam" selected="true">Alignments as BAM</option>
        <option value="sam">Alignments as SAM</option>
        <option value="cram">Alignments as CRAM</option>
        <option value="header">The header only</option>
        <option value="count">The number of alignments only</option>
      </param>
      <when value="bam">
        <expand macro="rest"/>
      </when>
      <when value="sam">
        <param name="with_header" argument="-h" type="boolean" truevalue="-h" falsevalue="" checked="true" label="Include the header"/>
        <expand macro="rest"/>
      </when>
      <when value="cram">
        <expand macro="rest"/>
      </when>
      <when value="header"/>
      <when value="count"/>
    </conditional>
    <section name="filter" title="Which alignments" expanded="true">
      <conditional name="regions">
        <param name="selector" type="select" label="Filter by region">
          <option value="no" selected="true">No</option>
          <option value="manual">By manually entered regions</option>
          <option value="bed">By regions of a BED dataset</option>
        </param>
        <when value="no"/>
        <when value="manual">
          <param name="regions" type="text" label="Regions" help="For instance chr1 or chr2:1000-2000; separate regions with commas.">
            <expand macro="region_sanitizer"/>
            <validator type="empty_field" message="A region is needed."/>
            <expand macro="region_validator"/>
          </param>
          <param name="how" type="hidden" value="index"/>
        </when>
        <when value="bed">
          <param name="bedfile" argument="-L" type="data" format="bed" label="Keep alignments that overlap these regions"/>
        </when>
      </conditional>
      <param name="quality" argument="-q" type="integer" value="0" min="0" max="255" label="Minimum mapping quality"/>
      <param name="min_length" argument="-m" type="integer" value="0" min="0" label="Minimum number of bases of the read that are aligned or clipped"/>
      <expand macro="flags" name="require_flags" argument="-f" label="Require that all of these flags are set"/>
      <expand macro="flags" name="exclude_flags" argument="-F" label="Exclude reads with any of the following flags set"/>
      <expand macro="flags" name="exclude_all_flags" argument="-G" label="Exclude reads with all of the following flags set"/>
      <expand macro="name_text" name="read_group" argument="-r" label="Only this read group"/>
      <expand macro="name_text" name="library" argument="-l" label="Only this library"/>
      <param name="tag" argument="-d" type="text" optional="true" label="Only alignments with this tag" help="Two letters, or two letters, a colon and the value that it must have.">
        <sanitizer invalid_char="">
          <valid initial="string.letters,string.digits">
            <add value="._:+=/*-"/>
          </valid>
          <mapping initial="none"/>
        </sanitizer>
        <validator type="regex" message="A tag such as NM, or NM:0.">^([A-Za-z][A-Za-z0-9](:[A-Za-z0-9._:+=/*-]{1,200})?)?$</validator>
      </param>
      <param name="names" argument="-N" type="data" format="txt" optional="true" label="Only reads named in this list" help="One name on each line."/>
      <param name="expression" argument="-e" type="text" optional="true" label="Only alignments for which this expression is true" help="For instance: mapq &gt;= 30 &amp;&amp; [NM] &lt; 3">
        <expand macro="expression_checks"/>
      </param>
    </section>
    <conditional name="subsample">
      <param name="selector" type="select" label="Subsample">
        <option value="no" selected="true">No, keep all</option>
        <option value="fraction">Keep a random fraction of the reads or pairs</option>
      </param>
      <when value="no"/>
      <when value="fraction">
        <param name="fraction" argument="--subsample" type="float" value="0.1" min="0" max="1" label="Fraction to keep"/>
        <param name="seed" argument="--subsample-seed" type="integer" value="1" min="0" label="Random seed"/>
      </when>
    </conditional>
    <section name="tags" title="Tags">
      <expand macro="tag_list" name="remove" argument="-x" label="Remove these tags"/>
      <expand macro="tag_list" name="keep" argument="--keep-tag" label="Keep only these tags"/>
    </section>
    <param name="reference" argument="-T" type="data" format="fasta,fasta.gz" optional="true" label="Reference sequence" help="Needed for writing CRAM, and for reading most CRAM."/>
  </inputs>
  <outputs>
    <data name="outputsam" format="bam" label="${tool.name} on ${on_string}: alignments">
      <change_format>
        <when input="output.selector" value="sam" format="sam"/>
        <when input="output.selector" value="cram" format="cram"/>
        <when input="output.selector" value="header" format="txt"/>
        <when input="output.selector" value="count" format="txt"/>
      </change_format>
    </data>
    <data name="unselected" format="bam" label="${tool.name} on ${on_string}: unfiltered alignments">
      <filter>output['selector'] in ('bam', 'sam', 'cram') and output['rest']</filter>
      <change_format>
        <when input="output.selector" value="sam" format="sam"/>
        <when input="output.selector" value="cram" format="cram"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="output">
        <param name="selector" value="sam"/>
      </conditional>
      <section name="filter">
        <conditional name="regions">
          <param name="selector" value="manual"/>
          <param name="regions" value="lambda:1-500,lambda:5900-6000"/>
        </conditional>
        <param name="quality" value="20"/>
        <param name="require_flags" value="1,2"/>
        <param name="exclude_flags" value="256,2048"/>
        <param name="expression" value="length(seq) &gt; 50 &amp;&amp; rname == &quot;lambda&quot;"/>
      </section>
      <output name="outputsam" ftype="sam">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="@SQ&#9;SN:lambda&#9;LN:6000"/>
          <has_line_matching expression="r[0-9]+\t(83|99|147|163)\tlambda\t.*" min="5" max="60"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="first.sam" ftype="sam"/>
      <output name="outputsam" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="SN:lambda"/>
          <has_size min="3k"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="output">
        <param name="selector" value="count"/>
      </conditional>
      <section name="filter">
        <param name="exclude_flags" value="2048"/>
      </section>
      <output name="outputsam" ftype="txt">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line line="366"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="2">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="output">
        <param name="selector" value="sam"/>
        <param name="with_header" value="false"/>
        <param name="rest" value="true"/>
      </conditional>
      <section name="filter">
        <conditional name="regions">
          <param name="selector" value="bed"/>
          <param name="bedfile" value="marks.bed" ftype="bed"/>
        </conditional>
        <param name="names" value="names.txt" ftype="txt"/>
      </section>
      <section name="tags">
        <param name="keep" value="NM,RG"/>
      </section>
      <output name="outputsam" ftype="sam">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="@SQ" negate="true"/>
        </assert_contents>
      </output>
      <output name="unselected" ftype="sam">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_n_lines min="300"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="output">
        <param name="selector" value="cram"/>
      </conditional>
      <conditional name="subsample">
        <param name="selector" value="fraction"/>
        <param name="fraction" value="0.5"/>
      </conditional>
      <param name="reference" value="lambda.fa.gz" ftype="fasta.gz"/>
      <output name="outputsam" ftype="cram">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="CRAM"/>
          <has_size min="5k" max="60k"/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="samtools reheader --no-PG -c &quot;sed 's/\tUR:[^\t]*//'&quot; selected"/>
      </assert_command>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="by_name.bam" ftype="qname_sorted.bam"/>
      <conditional name="output">
        <param name="selector" value="sam"/>
      </conditional>
      <section name="filter">
        <conditional name="regions">
          <param name="selector" value="manual"/>
          <param name="regions" value="lambda:1-6000"/>
        </conditional>
      </section>
      <output name="outputsam" ftype="sam">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text_matching expression="@PG\t[^\n]*CL:samtools sort [^\n]* given\.bam\n"/>
          <has_line_matching expression="r[0-9]+\t[0-9]+\tlambda\t.*" min="10"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="one.bam" ftype="bam"/>
      <section name="filter">
        <conditional name="regions">
          <param name="selector" value="manual"/>
          <param name="regions" value="-o/tmp/escaped"/>
        </conditional>
      </section>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Converts between SAM, BAM and CRAM. Can also filter alignments by region, quality, flags, read group, tag, name or
expression, or take a random sample.

- **Regions** entered as text need sorted alignments; an index is created if necessary. With a BED dataset all
  alignments are read, so that they may be in any order.
- **Expressions** support `mapq`, `flag`, `pos`, `rname`, `qname`, `seq`, `cigar`, tags in square brackets such as
  `[NM]`, the functions `length(…)`, `min`, `max`, `avg`, comparisons, `&&`, `||` and `!`, and `=~` for regular
  expressions.
- Alignments keep their order: sorted input gives sorted output.
- Alignments that the filters exclude can be written to a second dataset.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
