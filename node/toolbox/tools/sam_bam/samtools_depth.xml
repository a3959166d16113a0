<tool id="samtools_depth" name="Samtools depth" version="1.16.1" profile="24.2">
  <description>compute the depth at each position or region</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_3230</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
#set $files = []
#set $indexed = str($cond_region.select_region) == 'text'
#for $number, $one in enumerate($input_bams)
  #set $file = 'alignments_%d.bam' % $number
  #silent $files.append($file)
ln -s '$one' $file &&
  #if $indexed
{ samtools index -@ \$addthreads $file 2>/dev/null || samtools index -c -@ \$addthreads $file; } &&
  #end if
#end for
#if str($cond_region.select_region) == 'tab'
@BED_RECORDS@
bed_records '$cond_region.input_interval' regions.bed &&
#end if
samtools depth -@ \$addthreads $all
#if str($cond_region.select_region) == 'tab'
-b regions.bed
#elif $indexed
-r '$cond_region.region'
#end if
#if str($l) != ''
-l $l
#end if
-q $basequality -Q $mapquality $deletions $s
#if str($required_flags) not in ('', 'None')
-g ${sum([int($flag) for $flag in str($required_flags).split(',')])}
#end if
#if str($skipped_flags) not in ('', 'None')
-G ${sum([int($flag) for $flag in str($skipped_flags).split(',')])}
#end if
$header -o '$output' ${' '.join($files)}
  ]]></command>
  <inputs>
    <param name="input_bams" type="data" format="bam" multiple="true" min="1" label="BAM file(s)" help="Sorted by position."/>
    <conditional name="cond_region">
      <param name="select_region" type="select" label="Filter by regions">
        <option value="no" selected="true">No</option>
        <option value="text">Enter a region manually</option>
        <option value="tab">Regions of a BED dataset</option>
      </param>
      <when value="no"/>
      <when value="text">
        <param name="region" argument="-r" type="text" label="Region" help="For instance chr2:1000-2000.">
          <expand macro="region_sanitizer"/>
          <validator type="empty_field" message="A region is needed."/>
          <validator type="regex" message="Write the region as name, name:from or name:from-to.">^[A-Za-z0-9._|+=/*#@%][A-Za-z0-9._:|+=/*#@%-]*$</validator>
        </param>
      </when>
      <when value="tab">
        <param name="input_interval" argument="-b" type="data" format="bed" label="BED dataset"/>
      </when>
    </conditional>
    <param name="all" type="select" label="Output positions of depth zero">
      <option value="" selected="true">No</option>
      <option value="-a">On sequences with reads (-a)</option>
      <option value="-a -a">On all sequences (-aa)</option>
    </param>
    <param argument="-l" type="integer" optional="true" min="0" label="Minimum length of reads"/>
    <param name="basequality" argument="-q" type="integer" value="0" min="0" label="Minimum quality of bases"/>
    <param name="mapquality" argument="-Q" type="integer" value="0" min="0" label="Minimum mapping quality"/>
    <param name="deletions" argument="-J" type="boolean" truevalue="-J" falsevalue="" label="Count reads with a deletion at a position"/>
    <param argument="-s" type="boolean" truevalue="-s" falsevalue="" label="Count overlaps of the reads of a pair once"/>
    <expand macro="flags" name="required_flags" argument="-g" label="Include reads with these flags"/>
    <expand macro="flags" name="skipped_flags" argument="-G" label="Do not count reads with these flags"/>
    <param name="header" argument="-H" type="boolean" truevalue="-H" falsevalue="" label="Write a header line"/>
  </inputs>
  <outputs>
    <data name="output" format="tabular" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_bams" value="one.bam,two.bam" ftype="bam"/>
      <conditional name="cond_region">
        <param name="select_region" value="text"/>
        <param name="region" value="lambda:1001-1100"/>
      </conditional>
      <param name="all" value="-a"/>
      <param name="header" value="true"/>
      <output name="output" ftype="tabular">
        <assert_contents>
          <has_n_lines n="101"/>
          <has_n_columns n="4"/>
          <has_line_matching expression="^lambda\t1050\t[0-9]+\t[0-9]+$"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_bams" value="one.bam" ftype="bam"/>
      <conditional name="cond_region">
        <param name="select_region" value="tab"/>
        <param name="input_interval" value="marks.bed" ftype="bed"/>
      </conditional>
      <param name="all" value="-a -a"/>
      <param name="basequality" value="10"/>
      <output name="output">
        <assert_contents>
          <has_n_lines n="310"/>
          <has_n_columns n="3"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Counts how many reads cover each position. The columns are the sequence, the 1-based position, and the depth in every
dataset, in their order. Reads that are unmapped, secondary, failed or duplicates are not counted by default.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
