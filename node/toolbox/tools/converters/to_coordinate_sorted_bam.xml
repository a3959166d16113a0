<tool id="CONVERTER_to_coordinate_sorted_bam" name="Convert alignments to BAM sorted by position" version="1.16.1" profile="24.2" hidden="true">
  <description>with its index</description>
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
samtools sort -@ \$addthreads -m \${sort_memory}M --no-PG -T sort -O bam -o sorted.bam alignments &&
mv sorted.bam '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="sam,unsorted.bam,qname_sorted.bam,cram" label="Choose alignments"/>
  </inputs>
  <outputs>
    <data name="output1" format="bam" label="${input1.name} as sorted BAM"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="first.sam" ftype="sam"/>
      <output name="output1" ftype="bam" decompress="true">
        <assert_contents>
          <has_text text="SO:coordinate"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="by_name.bam" ftype="qname_sorted.bam"/>
      <output name="output1" ftype="bam" decompress="true">
        <assert_contents>
          <has_text text="SO:coordinate"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes alignments as BAM, sorted by position. An index is created too.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
