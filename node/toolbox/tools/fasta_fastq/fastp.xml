<tool id="fastp" name="fastp" version="0.23.2" profile="24.2">
  <description>fast all-in-one preprocessing for FASTQ files</description>
  <macros>
    <import>../shared/macros.xml</import>
    <xml name="paired_options">
      <conditional name="merge">
        <param name="selector" argument="--merge" type="select" label="Merge pairs that overlap into single reads">
          <option value="no" selected="true">No</option>
          <option value="yes">Yes</option>
        </param>
        <when value="no"/>
        <when value="yes">
          <param argument="--include_unmerged" type="boolean" truevalue="--include_unmerged" falsevalue="" label="Include unmerged reads in the merged output"/>
        </when>
      </conditional>
      <param argument="--correction" type="boolean" truevalue="--correction" falsevalue="" label="Correct bases where the reads of a pair overlap"/>
      <param argument="--detect_adapter_for_pe" type="boolean" truevalue="--detect_adapter_for_pe" falsevalue="" label="Detect adapters automatically" help="Otherwise adapters of pairs are found where the reads overlap."/>
      <param name="unpaired" argument="--unpaired1" type="boolean" truevalue="true" falsevalue="false" label="Save reads whose mate fails the filters"/>
      <param name="failed" argument="--failed_out" type="boolean" truevalue="true" falsevalue="false" label="Save reads that fail the filters"/>
    </xml>
    <xml name="adapter" tokens="name,label,help">
      <param name="@NAME@" type="text" optional="true" label="@LABEL@" help="@HELP@">
        <sanitizer invalid_char="">
          <valid initial="string.letters"/>
          <mapping initial="none"/>
        </sanitizer>
        <validator type="regex" message="A sequence of A, C, G, T and N.">^[ACGTUNacgtun]{0,500}$</validator>
      </param>
    </xml>
    <xml name="front_and_tail" tokens="read,name" token_help="">
      <param name="trim_front@READ@" type="integer" optional="true" min="0" label="Trim bases from the front of @NAME@" help="@HELP@"/>
      <param name="trim_tail@READ@" type="integer" optional="true" min="0" label="Trim bases from the tail of @NAME@" help="@HELP@"/>
      <param name="max_len@READ@" type="integer" optional="true" min="1" label="Maximum length of @NAME@" help="Longer ones are trimmed at their tail. @HELP@"/>
    </xml>
    <xml name="sliding" tokens="name,flag,label,help">
      <conditional name="@NAME@">
        <param name="selector" argument="@FLAG@" type="boolean" truevalue="yes" falsevalue="no" checked="false" label="@LABEL@" help="@HELP@"/>
        <when value="yes">
          <param name="window" type="integer" value="4" min="1" max="1000" label="Size of the window"/>
          <param name="quality" type="integer" value="20" min="1" max="36" label="Required mean quality"/>
        </when>
        <when value="no"/>
      </conditional>
    </xml>
  </macros>
  <edam_topics>
    <edam_topic>topic_3572</edam_topic>
  </edam_topics>
  <edam_operations>
    <edam_operation>operation_3192</edam_operation>
    <edam_operation>operation_3218</edam_operation>
  </edam_operations>
  <xrefs>
    <xref type="bio.tools">fastp</xref>
  </xrefs>
  <requirements>
    <requirement type="package" version="0.23.2">fastp</requirement>
  </requirements>
  <version_command>fastp --version 2&gt;&amp;1</version_command>
  <stdio>
    <regex match="^ERROR: " source="stderr" level="fatal" description="The input is truncated or malformed: fastp stopped before its end."/>
    <regex match="different read numbers of the" source="stderr" level="fatal" description="The two inputs are not paired: one has more reads than the other."/>
  </stdio>
  <command detect_errors="exit_code"><![CDATA[
#set $layout = str($single_paired.single_paired_selector)
#if $layout == 'paired_collection'
  #set $first = $single_paired.paired_input.forward
  #set $second = $single_paired.paired_input.reverse
  #set $given_name = str($single_paired.paired_input.name)
#elif $layout == 'paired'
  #set $first = $single_paired.in1
  #set $second = $single_paired.in2
  #set $given_name = str($first.element_identifier)
#else
  #set $first = $single_paired.in1
  #set $given_name = str($first.element_identifier)
#end if
#set $title = ''.join([letter if letter.isalnum() or letter in ' ._-' else '_' for letter in $given_name])[:100]
#set $ending1 = '.fastq.gz' if $first.is_of_type('fastq.gz', 'fastqsanger.gz') else '.fastq'
ln -s '$first' first$ending1 &&
#set $linked = ['first' + $ending1]
#if $layout != 'single'
  #set $ending2 = '.fastq.gz' if $second.is_of_type('fastq.gz', 'fastqsanger.gz') else '.fastq'
ln -s '$second' second$ending2 &&
  #silent $linked.append('second' + $ending2)
#end if
## fastp treats a malformed read as the end of the file and reports no error.
#for $number, $file in enumerate($linked)
case "\$(gzip -cdf < $file 2>/dev/null | head -c 1)" in
  @|'') ;;
  *) echo 'Input ${number + 1} contains no reads in FASTQ format: it does not begin with @.' >&2; exit 1 ;;
esac &&
#end for
#if $adapter_trimming.adapter_fasta
ln -s '${adapter_trimming.adapter_fasta}' adapters.fasta &&
#end if
## fastp writes its command line into its reports, so it must not contain this node's paths.
slots=\${GALAXY_SLOTS:-1} && if [ \$slots -gt 16 ]; then slots=16; fi &&
fastp --thread \$slots --report_title 'fastp report for $title' --html report.html --json report.json
--in1 first$ending1 --out1 kept1$ending1
#if $layout != 'single'
--in2 second$ending2 --out2 kept2$ending1
  #if str($single_paired.merge.selector) == 'yes'
--merge --merged_out merged.fastq.gz $single_paired.merge.include_unmerged
  #end if
  #if str($single_paired.unpaired) == 'true'
--unpaired1 unpaired1.fastq.gz --unpaired2 unpaired2.fastq.gz
  #end if
  #if str($single_paired.failed) == 'true'
--failed_out failed.fastq.gz
  #end if
$single_paired.detect_adapter_for_pe $single_paired.correction
#elif str($single_paired.failed) == 'true'
--failed_out failed.fastq.gz
#end if
#set $a = $adapter_trimming
$a.disable_adapter_trimming
#if $a.adapter_sequence1
--adapter_sequence '${a.adapter_sequence1}'
#end if
#if $a.adapter_sequence2 and $layout != 'single'
--adapter_sequence_r2 '${a.adapter_sequence2}'
#end if
#if $a.adapter_fasta
--adapter_fasta adapters.fasta
#end if
#set $g = $global_trimming
#for $flag, $value in [('--trim_front1', $g.trim_front1), ('--trim_tail1', $g.trim_tail1), ('--max_len1', $g.max_len1)]
  #if str($value) != ''
$flag $value
  #end if
#end for
#if $layout != 'single'
  #for $flag, $value in [('--trim_front2', $g.trim_front2), ('--trim_tail2', $g.trim_tail2), ('--max_len2', $g.max_len2)]
    #if str($value) != ''
$flag $value
    #end if
  #end for
#end if
#set $q = $quality_filtering
#if str($q.disable_quality_filtering) != ''
$q.disable_quality_filtering
#else
--qualified_quality_phred $q.qualified_quality_phred --unqualified_percent_limit $q.unqualified_percent_limit --n_base_limit $q.n_base_limit --average_qual $q.average_qual
#end if
#set $l = $length_filtering
#if str($l.disable_length_filtering) != ''
$l.disable_length_filtering
#else
--length_required $l.length_required --length_limit $l.length_limit
#end if
#if str($complexity.selector) == 'yes'
--low_complexity_filter --complexity_threshold $complexity.complexity_threshold
#end if
#for $name, $window in [('cut_front', $cutting.cut_front), ('cut_tail', $cutting.cut_tail), ('cut_right', $cutting.cut_right)]
  #if str($window.selector) == 'yes'
--$name --${name}_window_size $window.window --${name}_mean_quality $window.quality
  #end if
#end for
#if str($polyg.selector) == 'force'
--trim_poly_g --poly_g_min_len $polyg.poly_g_min_len
#elif str($polyg.selector) == 'off'
--disable_trim_poly_g
#end if
#if str($polyx.selector) == 'yes'
--trim_poly_x --poly_x_min_len $polyx.poly_x_min_len
#end if
#if str($umi.selector) == 'yes'
--umi --umi_loc $umi.umi_loc --umi_len $umi.umi_len --umi_skip $umi.umi_skip
  #if $umi.umi_prefix
--umi_prefix '${umi.umi_prefix}'
  #end if
#end if
$duplicates.dedup $duplicates.dont_eval_duplication
#if str($overrepresented.selector) == 'yes'
--overrepresentation_analysis --overrepresentation_sampling $overrepresented.overrepresentation_sampling
#end if
&& mv report.html '$report_html' && mv report.json '$report_json'
#if $layout == 'paired_collection'
&& mv kept1$ending1 '$output_paired_coll.forward' && mv kept2$ending1 '$output_paired_coll.reverse'
#else
&& mv kept1$ending1 '$out1'
  #if $layout == 'paired'
&& mv kept2$ending1 '$out2'
  #end if
#end if
#if $layout != 'single'
  #if str($single_paired.merge.selector) == 'yes'
&& mv merged.fastq.gz '$merged_reads'
  #end if
  #if str($single_paired.unpaired) == 'true'
&& mv unpaired1.fastq.gz '$unpaired1' && mv unpaired2.fastq.gz '$unpaired2'
  #end if
#end if
#if str($single_paired.failed) == 'true'
&& mv failed.fastq.gz '$failed_reads'
#end if
  ]]></command>
  <inputs>
    <conditional name="single_paired">
      <param name="single_paired_selector" type="select" label="Single-end or paired reads">
        <option value="single" selected="true">Single-end</option>
        <option value="paired">Paired</option>
        <option value="paired_collection">Paired Collection</option>
      </param>
      <when value="single">
        <param name="in1" type="data" format="fastqsanger,fastqsanger.gz" label="Input 1"/>
        <param name="failed" argument="--failed_out" type="boolean" truevalue="true" falsevalue="false" label="Save reads that fail the filters"/>
      </when>
      <when value="paired">
        <param name="in1" type="data" format="fastqsanger,fastqsanger.gz" label="Input 1" help="Forward reads."/>
        <param name="in2" type="data" format="fastqsanger,fastqsanger.gz" label="Input 2" help="Reverse reads, in the same order."/>
        <expand macro="paired_options"/>
      </when>
      <when value="paired_collection">
        <param name="paired_input" type="data_collection" format="fastqsanger,fastqsanger.gz" collection_type="paired" label="Select paired collection(s)"/>
        <expand macro="paired_options"/>
      </when>
    </conditional>
    <section name="adapter_trimming" title="Adapter trimming">
      <param argument="--disable_adapter_trimming" type="boolean" truevalue="--disable_adapter_trimming" falsevalue="" label="Do not trim adapters"/>
      <expand macro="adapter" name="adapter_sequence1" label="Adapter of input 1" help="If empty, adapters are detected from the data for single reads, and from the overlap for pairs."/>
      <expand macro="adapter" name="adapter_sequence2" label="Adapter of input 2" help="For pairs that do not overlap. Defaults to the adapter of input 1."/>
      <param argument="--adapter_fasta" type="data" format="fasta" optional="true" label="Trim all sequences of this FASTA dataset"/>
    </section>
    <section name="global_trimming" title="Global trimming">
      <expand macro="front_and_tail" read="1" name="input 1"/>
      <expand macro="front_and_tail" read="2" name="input 2" help="Defaults to the value for input 1."/>
    </section>
    <section name="quality_filtering" title="Quality filtering">
      <param argument="--disable_quality_filtering" type="boolean" truevalue="--disable_quality_filtering" falsevalue="" label="Do not filter by quality"/>
      <param argument="--qualified_quality_phred" type="integer" value="15" min="0" max="93" label="Minimum quality of a qualified base"/>
      <param argument="--unqualified_percent_limit" type="integer" value="40" min="0" max="100" label="Maximum percentage of unqualified bases"/>
      <param argument="--n_base_limit" type="integer" value="5" min="0" max="50" label="Maximum number of N bases per read"/>
      <param argument="--average_qual" type="integer" value="0" min="0" max="93" label="Minimum mean quality of a read" help="0: no requirement."/>
    </section>
    <section name="length_filtering" title="Length filtering">
      <param argument="--disable_length_filtering" type="boolean" truevalue="--disable_length_filtering" falsevalue="" label="Do not filter by length"/>
      <param argument="--length_required" type="integer" value="15" min="0" label="Discard reads shorter than this"/>
      <param argument="--length_limit" type="integer" value="0" min="0" label="Discard reads longer than this" help="0: no limit."/>
    </section>
    <conditional name="complexity">
      <param name="selector" argument="--low_complexity_filter" type="boolean" truevalue="yes" falsevalue="no" label="Discard reads of low complexity"/>
      <when value="yes">
        <param argument="--complexity_threshold" type="integer" value="30" min="0" max="100" label="Percent of the bases that must differ from the next"/>
      </when>
      <when value="no"/>
    </conditional>
    <section name="cutting" title="Cutting by quality in sliding windows">
      <expand macro="sliding" name="cut_front" flag="--cut_front" label="Cut from the front" help="Removes low-quality windows from the front, until a window passes."/>
      <expand macro="sliding" name="cut_tail" flag="--cut_tail" label="Cut from the tail" help="Removes low-quality windows from the tail, until a window passes."/>
      <expand macro="sliding" name="cut_right" flag="--cut_right" label="Cut to the right" help="Scans from front to tail, and removes the first low-quality window and everything after it."/>
    </section>
    <conditional name="polyg">
      <param name="selector" type="select" label="Trim poly-G tails">
        <option value="auto" selected="true">For reads of NextSeq and NovaSeq machines</option>
        <option value="force">Always</option>
        <option value="off">Never</option>
      </param>
      <when value="auto"/>
      <when value="force">
        <param argument="--poly_g_min_len" type="integer" value="10" min="1" label="Minimum length of a poly-G tail"/>
      </when>
      <when value="off"/>
    </conditional>
    <conditional name="polyx">
      <param name="selector" argument="--trim_poly_x" type="boolean" truevalue="yes" falsevalue="no" label="Trim poly-X tails"/>
      <when value="yes">
        <param argument="--poly_x_min_len" type="integer" value="10" min="1" label="Minimum length of a poly-X tail"/>
      </when>
      <when value="no"/>
    </conditional>
    <conditional name="umi">
      <param name="selector" argument="--umi" type="boolean" truevalue="yes" falsevalue="no" label="Move unique molecular identifiers (UMI) into the names"/>
      <when value="yes">
        <param argument="--umi_loc" type="select" label="UMI location">
          <option value="read1">Read 1</option>
          <option value="read2">Read 2</option>
          <option value="per_read">Both reads</option>
          <option value="index1">Index 1</option>
          <option value="index2">Index 2</option>
          <option value="per_index">Both indexes</option>
        </param>
        <param argument="--umi_len" type="integer" value="8" min="0" max="100" label="Length" help="Applies when the UMI is part of the read."/>
        <param argument="--umi_skip" type="integer" value="0" min="0" label="Bases to skip after the UMI"/>
        <param argument="--umi_prefix" type="text" optional="true" label="Prefix" help="Added before the UMI, separated by an underscore.">
          <sanitizer invalid_char="">
            <valid initial="string.letters,string.digits"/>
            <mapping initial="none"/>
          </sanitizer>
          <validator type="regex" message="Letters and digits.">^[A-Za-z0-9]{0,40}$</validator>
        </param>
      </when>
      <when value="no"/>
    </conditional>
    <section name="duplicates" title="Duplicates">
      <param argument="--dedup" type="boolean" truevalue="--dedup" falsevalue="" label="Drop duplicated reads or pairs"/>
      <param argument="--dont_eval_duplication" type="boolean" truevalue="--dont_eval_duplication" falsevalue="" label="Do not estimate the rate of duplicates" help="Saves time and memory."/>
    </section>
    <conditional name="overrepresented">
      <param name="selector" argument="--overrepresentation_analysis" type="boolean" truevalue="yes" falsevalue="no" label="Look for overrepresented sequences"/>
      <when value="yes">
        <param argument="--overrepresentation_sampling" type="integer" value="20" min="1" max="10000" label="Sample one read in this many"/>
      </when>
      <when value="no"/>
    </conditional>
  </inputs>
  <outputs>
    <data name="out1" format_source="single_paired|in1" label="${tool.name} on ${on_string}: Read 1 output">
      <filter>single_paired['single_paired_selector'] != 'paired_collection'</filter>
    </data>
    <data name="out2" format_source="single_paired|in1" label="${tool.name} on ${on_string}: Read 2 output">
      <filter>single_paired['single_paired_selector'] == 'paired'</filter>
    </data>
    <collection name="output_paired_coll" type="paired" label="${tool.name} on ${on_string}: Paired-end output">
      <data name="forward" format_source="single_paired|paired_input['forward']"/>
      <data name="reverse" format_source="single_paired|paired_input['forward']"/>
      <filter>single_paired['single_paired_selector'] == 'paired_collection'</filter>
    </collection>
    <data name="merged_reads" format="fastqsanger.gz" label="${tool.name} on ${on_string}: Merged reads">
      <filter>single_paired['single_paired_selector'] != 'single' and single_paired['merge']['selector'] == 'yes'</filter>
    </data>
    <data name="unpaired1" format="fastqsanger.gz" label="${tool.name} on ${on_string}: Unpaired 1">
      <filter>single_paired['single_paired_selector'] != 'single' and single_paired['unpaired']</filter>
    </data>
    <data name="unpaired2" format="fastqsanger.gz" label="${tool.name} on ${on_string}: Unpaired 2">
      <filter>single_paired['single_paired_selector'] != 'single' and single_paired['unpaired']</filter>
    </data>
    <data name="failed_reads" format="fastqsanger.gz" label="${tool.name} on ${on_string}: Failed reads">
      <filter>single_paired['failed']</filter>
    </data>
    <data name="report_html" format="html" label="${tool.name} on ${on_string}: HTML report"/>
    <data name="report_json" format="json" label="${tool.name} on ${on_string}: JSON report"/>
  </outputs>
  <tests>
    <test expect_num_outputs="3">
      <conditional name="single_paired">
        <param name="single_paired_selector" value="single"/>
        <param name="in1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <section name="adapter_trimming">
        <param name="adapter_sequence1" value="ACGTACGTTTTTACGT"/>
      </section>
      <section name="quality_filtering">
        <param name="unqualified_percent_limit" value="100"/>
        <param name="n_base_limit" value="50"/>
      </section>
      <output name="out1" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="80"/>
        </assert_contents>
      </output>
      <output name="report_html" ftype="html">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="fastp report for few_1"/>
        </assert_contents>
      </output>
      <output name="report_json" ftype="json">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="&quot;total_reads&quot;:20"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="7">
      <conditional name="single_paired">
        <param name="single_paired_selector" value="paired"/>
        <param name="in1" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
        <param name="in2" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
        <param name="unpaired" value="true"/>
        <param name="failed" value="true"/>
        <param name="correction" value="true"/>
      </conditional>
      <conditional name="umi">
        <param name="selector" value="yes"/>
        <param name="umi_loc" value="read1"/>
        <param name="umi_len" value="6"/>
        <param name="umi_prefix" value="U"/>
      </conditional>
      <section name="cutting">
        <conditional name="cut_tail">
          <param name="selector" value="yes"/>
          <param name="quality" value="15"/>
        </conditional>
      </section>
      <output name="out1" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_line_matching expression="^@r[0-9]+:U_[ACGTN]{6}$" min="5" max="365"/>
        </assert_contents>
      </output>
      <output name="out2" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_line_matching expression="^@r[0-9]+:U_[ACGTN]{6}$" min="5" max="365"/>
        </assert_contents>
      </output>
      <output name="unpaired1" ftype="fastqsanger.gz">
        <assert_contents>
          <has_size max="60k"/>
        </assert_contents>
      </output>
      <output name="unpaired2" ftype="fastqsanger.gz">
        <assert_contents>
          <has_size max="60k"/>
        </assert_contents>
      </output>
      <output name="failed_reads" ftype="fastqsanger.gz">
        <assert_contents>
          <has_size max="120k"/>
        </assert_contents>
      </output>
      <output name="report_json">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="&quot;total_reads&quot;:730"/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="--cut_tail_window_size 4"/>
      </assert_command>
    </test>
    <test>
      <conditional name="single_paired">
        <param name="single_paired_selector" value="paired_collection"/>
        <param name="paired_input">
          <collection type="paired">
            <element name="forward" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
            <element name="reverse" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
          </collection>
        </param>
        <conditional name="merge">
          <param name="selector" value="yes"/>
        </conditional>
      </conditional>
      <section name="quality_filtering">
        <param name="disable_quality_filtering" value="true"/>
      </section>
      <section name="length_filtering">
        <param name="length_required" value="30"/>
      </section>
      <output_collection name="output_paired_coll" type="paired">
        <element name="forward" ftype="fastqsanger.gz" decompress="true">
          <assert_contents>
            <has_line_matching expression="^@r[0-9]+.*$" min="50" max="365"/>
          </assert_contents>
        </element>
        <element name="reverse" ftype="fastqsanger.gz" decompress="true">
          <assert_contents>
            <has_line_matching expression="^@r[0-9]+.*$" min="50" max="365"/>
          </assert_contents>
        </element>
      </output_collection>
      <output name="merged_reads" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_line_matching expression="^@r[0-9]+ merged_.*$" min="10" max="365"/>
        </assert_contents>
      </output>
      <output name="report_html">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="fastp report"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true" expect_exit_code="1">
      <conditional name="single_paired">
        <param name="single_paired_selector" value="single"/>
        <param name="in1" value="names.txt" ftype="fastqsanger"/>
      </conditional>
      <assert_stderr>
        <has_text text="Input 1 contains no reads in FASTQ format"/>
      </assert_stderr>
    </test>
    <test expect_failure="true" expect_exit_code="0">
      <conditional name="single_paired">
        <param name="single_paired_selector" value="single"/>
        <param name="in1" value="broken.fastq" ftype="fastqsanger"/>
      </conditional>
      <assert_stderr>
        <has_text text="ERROR: sequence and quality have different length"/>
      </assert_stderr>
    </test>
    <test expect_failure="true" expect_exit_code="0">
      <conditional name="single_paired">
        <param name="single_paired_selector" value="paired"/>
        <param name="in1" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
        <param name="in2" value="few_2.fastq" ftype="fastqsanger"/>
      </conditional>
      <assert_stderr>
        <has_text text="different read numbers"/>
      </assert_stderr>
    </test>
    <test expect_failure="true">
      <conditional name="single_paired">
        <param name="single_paired_selector" value="single"/>
        <param name="in1" value="few_1.fastq" ftype="fastqsanger"/>
      </conditional>
      <section name="adapter_trimming">
        <param name="adapter_sequence1" value="ACGT' ; touch escaped; '"/>
      </section>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Preprocesses reads in one pass. Trims adapters and low-quality ends, and discards reads that are of low quality, too
short or have too many N bases. Reports statistics from before and after, as HTML and JSON.

- **Adapters** of single reads are detected from the data, those of pairs where the two reads overlap. You can also
  enter them or supply a FASTA dataset.
- **Quality filter**: a read is dropped when more than 40 % of its bases are below Q15, or when it has more than five N.
- **Length filter**: reads below 15 bases are dropped.
- **Cutting** by quality in sliding windows is off by default. *To the right* does what other programs call a sliding
  window; *from the tail* is the usual choice.
- **Pairs** stay together: when one read is dropped its mate is, too, and can be saved separately.
- **Merging** combines two overlapping reads into one.

The output is compressed if the input is. Reads that are saved separately are always compressed.
  ]]></help>
  <citations>
    <citation type="doi">10.1093/bioinformatics/bty560</citation>
  </citations>
</tool>
