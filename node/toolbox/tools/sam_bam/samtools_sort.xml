<tool id="samtools_sort" name="Samtools sort" version="1.16.1" profile="24.2">
  <description>order of storing aligned sequences</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_3802</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@SORT_MEMORY@
#set $alignments = $input1
@LINK_ALIGNMENTS@
#if $reference
#set $fasta = $reference
@LINK_FASTA@
#end if
samtools sort -@ \$addthreads -m \${sort_memory}M -T sort -l $level -O bam
#if str($prim_key_cond.prim_key_select) == 'name'
-n
#elif str($prim_key_cond.prim_key_select) == 'tag'
-t '$prim_key_cond.tag' $prim_key_cond.by_name
#elif str($prim_key_cond.prim_key_select) == 'template'
--template-coordinate
#elif str($minhash) == 'true'
-M
#end if
#if $reference
--reference reference.fa
#end if
-o sorted.bam $alignment_file &&
mv sorted.bam '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="sam,bam,unsorted.bam,qname_sorted.bam,cram" label="SAM/BAM/CRAM dataset"/>
    <conditional name="prim_key_cond">
      <param name="prim_key_select" type="select" label="Primary sort key">
        <option value="coordinate" selected="true">Coordinate</option>
        <option value="name">Name (-n)</option>
        <option value="tag">Value of a tag (-t)</option>
        <option value="template">Coordinates of the templates (--template-coordinate)</option>
      </param>
      <when value="coordinate"/>
      <when value="name"/>
      <when value="tag">
        <param name="tag" argument="-t" type="text" value="CB" label="Tag">
          <sanitizer invalid_char="">
            <valid initial="string.letters,string.digits"/>
            <mapping initial="none"/>
          </sanitizer>
          <validator type="regex" message="A letter, and a letter or digit.">^[A-Za-z][A-Za-z0-9]$</validator>
        </param>
        <param name="by_name" type="select" label="Secondary sort key">
          <option value="" selected="true">Coordinate</option>
          <option value="-n">Name</option>
        </param>
      </when>
      <when value="template"/>
    </conditional>
    <param name="minhash" argument="-M" type="boolean" truevalue="true" falsevalue="false" label="Group similar unmapped reads together" help="Applies only when sorting by coordinate. Reduces the file size."/>
    <param name="level" argument="-l" type="integer" value="6" min="0" max="9" label="Compression level" help="0: none; 9: the smallest file."/>
    <param name="reference" type="data" format="fasta,fasta.gz" optional="true" label="Reference sequence" help="Needed for reading most CRAM."/>
  </inputs>
  <outputs>
    <data name="output1" format="bam" label="${tool.name} on ${on_string}: sorted BAM">
      <change_format>
        <when input="prim_key_cond.prim_key_select" value="name" format="qname_sorted.bam"/>
        <when input="prim_key_cond.prim_key_select" value="tag" format="unsorted.bam"/>
        <when input="prim_key_cond.prim_key_select" value="template" format="unsorted.bam"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="by_name.bam" ftype="qname_sorted.bam"/>
      <output name="output1" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="SO:coordinate"/>
          <has_text text="SN:lambda"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="one.bam" ftype="bam"/>
      <conditional name="prim_key_cond">
        <param name="prim_key_select" value="name"/>
      </conditional>
      <output name="output1" ftype="qname_sorted.bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="SO:queryname"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="first.sam" ftype="sam"/>
      <conditional name="prim_key_cond">
        <param name="prim_key_select" value="tag"/>
        <param name="tag" value="NM"/>
      </conditional>
      <output name="output1" ftype="unsorted.bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_size min="8.5k"/>
        </assert_contents>
      </output>
      <assert_command>
        <has_text text="-t 'NM'"/>
      </assert_command>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Sorts alignments by position, by the names of the reads, or by the value of a tag, and writes BAM. Most programs need
alignments sorted by position; some, such as those that extract reads from alignments, need them sorted by name.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
