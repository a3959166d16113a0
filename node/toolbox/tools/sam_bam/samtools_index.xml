<tool id="samtools_index" name="Samtools index" version="1.16.1" profile="24.2">
  <description>index a sorted BAM or CRAM file</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_0227</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
#set $alignments = $input
@LINK_ALIGNMENTS@
samtools index -@ \$addthreads
#if not $input.is_of_type('cram')
  #if str($index.type) == 'csi'
-c -m $index.m
  #else
-b
  #end if
#end if
-o '$output' $alignment_file
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bam,cram" label="Sorted BAM or CRAM dataset"/>
    <conditional name="index">
      <param name="type" type="select" label="Kind of index" help="CRAM always uses its own index format.">
        <option value="bai" selected="true">BAI</option>
        <option value="csi">CSI, for chromosomes of more than 512 megabases</option>
      </param>
      <when value="bai"/>
      <when value="csi">
        <param argument="-m" type="integer" value="14" min="1" max="30" label="Minimum interval size" help="As a power of two."/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="output" format="bai" label="${tool.name} on ${on_string}: index">
      <change_format>
        <when input="index.type" value="csi" format="binary"/>
        <when input_dataset="input" attribute="ext" value="cram" format="crai"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <output name="output" ftype="bai">
        <assert_contents>
          <has_text text="BAI"/>
          <has_size size="120" delta="60"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <conditional name="index">
        <param name="type" value="csi"/>
      </conditional>
      <output name="output" ftype="binary" decompress="true">
        <assert_contents>
          <has_text text="CSI"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="by_name.bam" ftype="bam"/>
      <assert_stderr>
        <has_text text="failed to create index"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Indexes coordinate-sorted alignments for use in external programs. Tools on this server create an index themselves when
they need one.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
