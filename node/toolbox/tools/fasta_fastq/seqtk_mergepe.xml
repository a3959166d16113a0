<tool id="seqtk_mergepe" name="seqtk_mergepe" version="1.3" profile="24.2">
  <description>interleave the two files of paired reads</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="seqtk_facts">
    <edam_operations>
      <edam_operation>operation_3436</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
#if str($reads.selector) == 'paired_collection'
  #set $in_file = $reads.in_pair.forward
  #set $in_second = $reads.in_pair.reverse
#else
  #set $in_file = $reads.in_fq1
  #set $in_second = $reads.in_fq2
#end if
seqtk mergepe '$in_file' '$in_second'
> '$default'
  ]]></command>
  <inputs>
    <conditional name="reads">
      <param name="selector" type="select" label="Pairs are in">
        <option value="paired" selected="true">Two datasets</option>
        <option value="paired_collection">A paired collection</option>
      </param>
      <when value="paired">
        <param name="in_fq1" type="data" format="fastqsanger,fastqsanger.gz" label="Forward reads"/>
        <param name="in_fq2" type="data" format="fastqsanger,fastqsanger.gz" label="Reverse reads"/>
      </when>
      <when value="paired_collection">
        <param name="in_pair" type="data_collection" format="fastqsanger,fastqsanger.gz" collection_type="paired" label="Paired collection"/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="default" format="fastqsanger" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <conditional name="reads">
        <param name="selector" value="paired"/>
        <param name="in_fq1" value="few_1.fastq" ftype="fastqsanger"/>
        <param name="in_fq2" value="few_2.fastq" ftype="fastqsanger"/>
      </conditional>
      <output name="default" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="160"/>
          <has_text_matching expression="^@r7\n[^\n]*\n\+\n[^\n]*\n@r7\n"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <conditional name="reads">
        <param name="selector" value="paired_collection"/>
        <param name="in_pair">
          <collection type="paired">
            <element name="forward" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
            <element name="reverse" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
          </collection>
        </param>
      </conditional>
      <output name="default" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="2920"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Interleaves the reads of two paired-end files. If one file has more reads, the extra reads are omitted and the job's log
shows a warning.
  ]]></help>
  <expand macro="seqtk_citations"/>
</tool>
