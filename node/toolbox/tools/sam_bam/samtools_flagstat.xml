<tool id="samtools_flagstat" name="Samtools flagstat" version="1.16.1" profile="24.2">
  <description>tabulate descriptive stats for BAM dataset</description>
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
samtools flagstat -@ \$addthreads -O $output_type '$input1' > '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="sam,bam,unsorted.bam,qname_sorted.bam,cram" label="SAM/BAM/CRAM dataset"/>
    <param name="output_type" argument="-O" type="select" label="Output format">
      <option value="default" selected="true">txt</option>
      <option value="tsv">tsv</option>
      <option value="json">json</option>
    </param>
  </inputs>
  <outputs>
    <data name="output1" format="txt" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="output_type" value="tsv" format="tabular"/>
        <when input="output_type" value="json" format="json"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="one.bam" ftype="bam"/>
      <output name="output1" ftype="txt">
        <assert_contents>
          <has_line line="367 + 0 in total (QC-passed reads + QC-failed reads)"/>
          <has_line line="364 + 0 mapped (99.18% : N/A)"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="one.bam" ftype="bam"/>
      <param name="output_type" value="json"/>
      <output name="output1" ftype="json">
        <assert_contents>
          <has_text text="QC-passed reads"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="first.sam" ftype="sam"/>
      <param name="output_type" value="tsv"/>
      <output name="output1" ftype="tabular">
        <assert_contents>
          <has_line_matching expression="^60\t0\ttotal .*$"/>
          <has_n_columns n="3"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Counts alignments by their flags: how many reads there are, how many of them are mapped, properly paired, duplicates,
and so on. Each count is given for reads that pass quality checks and for those that fail them.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
