<tool id="samtools_merge" name="Samtools merge" version="1.16.1" profile="24.2">
  <description>merge multiple sorted alignment files</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>samtools_macros.xml</import>
  </macros>
  <expand macro="samtools_facts">
    <edam_operations>
      <edam_operation>operation_3436</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
#set $files = []
#for $number, $one in enumerate($bamfiles)
  #set $file = 'alignments_%d.bam' % $number
  #silent $files.append($file)
ln -s '$one' $file &&
  #if $bed_file
{ samtools index -@ \$addthreads $file 2>/dev/null || samtools index -c -@ \$addthreads $file; } &&
  #end if
#end for
#if $bed_file
@BED_RECORDS@
bed_records '$bed_file' regions.bed &&
#end if
#if $headerbam
ln -s '$headerbam' header_source && samtools view -H header_source > header.sam &&
#end if
samtools merge -@ \$addthreads -f $idrg $idpg
#if str($seed) != ''
-s $seed
#end if
#if $headerbam
-h header.sam
#end if
#if $bed_file
-L regions.bed
#end if
#if $bamfiles[0].is_of_type('qname_sorted.bam')
-n
#end if
-o merged.bam ${' '.join($files)} &&
mv merged.bam '$output'
  ]]></command>
  <inputs>
    <param name="bamfiles" type="data" format="bam,qname_sorted.bam" multiple="true" min="1" label="Alignments in BAM format" help="All sorted by position, or all by name."/>
    <param name="headerbam" argument="-h" type="data" format="bam,sam,qname_sorted.bam" optional="true" label="Use the header of this dataset" help="Otherwise the headers are merged."/>
    <param name="idrg" argument="-c" type="boolean" truevalue="-c" falsevalue="" label="Combine read groups with the same name" help="Otherwise one of them is renamed."/>
    <param name="idpg" argument="-p" type="boolean" truevalue="-p" falsevalue="" label="Combine program entries with the same name"/>
    <param name="bed_file" argument="-L" type="data" format="bed" optional="true" label="Only alignments in these regions" help="For alignments that are sorted by position."/>
    <param name="seed" argument="-s" type="integer" optional="true" min="0" label="Random seed for new names"/>
  </inputs>
  <outputs>
    <data name="output" format_source="bamfiles" label="${tool.name} on ${on_string}: merged alignments"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="bamfiles" value="one.bam,two.bam" ftype="bam"/>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="@RG&#9;ID:one&#9;SM:phage"/>
          <has_text text="@RG&#9;ID:two&#9;SM:other"/>
          <has_text text="SO:coordinate"/>
          <has_size min="70k"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="bamfiles" value="one.bam,one.bam" ftype="bam"/>
      <param name="idrg" value="true"/>
      <param name="bed_file" value="marks.bed" ftype="bed"/>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="@RG&#9;" n="1"/>
          <has_size max="70k"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="bamfiles" value="one.bam,two.bam" ftype="bam"/>
      <param name="headerbam" value="two.bam" ftype="bam"/>
      <output name="output" ftype="bam" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="@RG&#9;ID:two&#9;SM:other"/>
          <has_text text="CL:samtools view -H header_source"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Merges alignments that have the same sort order, and preserves that order. The header contains the reference sequences
and read groups of all inputs. Read groups with the same name stay separate unless you choose to combine them.
  ]]></help>
  <expand macro="samtools_citations"/>
</tool>
