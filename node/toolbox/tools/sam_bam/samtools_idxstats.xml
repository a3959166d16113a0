<tool id="samtools_idxstats" name="Samtools idxstats" version="1.16.1" profile="24.2">
  <description>reports stats of the BAM index file</description>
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
@PREPARE_INDEXED@
samtools idxstats -@ \$addthreads $alignment_file > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="bam,unsorted.bam,qname_sorted.bam,sam,cram" label="Alignments"/>
  </inputs>
  <outputs>
    <data name="output" format="tabular" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="one.bam" ftype="bam"/>
      <output name="output" ftype="tabular">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="lambda&#9;6000&#9;364&#9;1"/>
          <has_line line="*&#9;0&#9;0&#9;2"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="by_name.bam" ftype="qname_sorted.bam"/>
      <output name="output">
        <assert_contents>
          <has_line_matching expression="^lambda\t6000\t53\t0$"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Counts the reads of every reference sequence. The columns are its name, its length, the number of mapped reads, and of
unmapped reads whose mate is mapped there. The last line counts unplaced reads.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
