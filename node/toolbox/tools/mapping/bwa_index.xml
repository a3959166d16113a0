<tool id="bwa_index" name="Build a BWA index" version="0.7.17" profile="24.2">
  <description>of a reference genome, once for many mappings</description>
  <macros>
    <import>../shared/reference.xml</import>
    <import>bwa_macros.xml</import>
  </macros>
  <edam_topics>
    <edam_topic>topic_0102</edam_topic>
  </edam_topics>
  <edam_operations>
    <edam_operation>operation_3211</edam_operation>
  </edam_operations>
  <xrefs>
    <xref type="bio.tools">bwa</xref>
  </xrefs>
  <requirements>
    <requirement type="package" version="0.7.17">bwa</requirement>
  </requirements>
  <version_command>bwa 2&gt;&amp;1 | sed -n 's/^Version: *//p'</version_command>
  <command detect_errors="exit_code"><![CDATA[
#set $fasta = $reference
@LINK_FASTA@
bwa index
#if str($index_a) != 'auto'
-a $index_a
#end if
reference.fa &&
tar -cf '$index' --owner=0 --group=0 --numeric-owner --sort=name --mtime=@0 reference.fa.amb reference.fa.ann reference.fa.bwt reference.fa.pac reference.fa.sa
  ]]></command>
  <inputs>
    <param name="reference" type="data" format="fasta,fasta.gz" label="Reference genome" help="Sequences in FASTA format."/>
    <expand macro="index_algorithm"/>
  </inputs>
  <outputs>
    <data name="index" format="tar" label="${tool.name} on ${on_string} (BWA index)"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="reference" value="lambda.fa" ftype="fasta"/>
      <output name="index" ftype="tar">
        <assert_contents>
          <has_archive_member path="reference\.fa\.bwt"/>
          <has_archive_member path="reference\.fa\.(amb|ann|pac|sa)" n="4"/>
          <has_size size="20k" delta="6k"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="reference" value="lambda.fa.gz" ftype="fasta.gz"/>
      <param name="index_a" value="is"/>
      <output name="index">
        <assert_contents>
          <has_archive_member path="reference\.fa\.sa"/>
        </assert_contents>
      </output>
      <assert_stderr>
        <has_text text="Construct SA from BWT"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Builds the BWA index of a genome and stores it as one archive dataset. Select it in *Map with BWA-MEM* under *Use an
index from history*. Reusing an index saves time, because indexing a large genome takes much longer than mapping.
  ]]></help>
  <citations>
    <citation type="doi">10.1093/bioinformatics/btp324</citation>
  </citations>
</tool>
