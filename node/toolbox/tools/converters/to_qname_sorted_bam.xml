<tool id="CONVERTER_to_qname_sorted_bam" name="Convert alignments to BAM sorted by read name" version="1.16.1" profile="24.2" hidden="true">
  <description>for programs that read pairs together</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_0335</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@SORT_MEMORY@
ln -s '$input1' alignments &&
samtools sort -@ \$addthreads -m \${sort_memory}M --no-PG -T sort -O bam -n -o sorted.bam alignments &&
mv sorted.bam '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="sam,bam,unsorted.bam,cram" label="Choose alignments"/>
  </inputs>
  <outputs>
    <data name="output1" format="qname_sorted.bam" label="${input1.name} as BAM sorted by name"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="one.bam" ftype="bam"/>
      <output name="output1" ftype="qname_sorted.bam" decompress="true">
        <assert_contents>
          <has_text text="SO:queryname"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes alignments as BAM, sorted by the names of the reads.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
