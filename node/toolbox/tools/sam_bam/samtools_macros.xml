<macros>
  <xml name="flags" tokens="name,argument,label">
    <param name="@NAME@" argument="@ARGUMENT@" type="select" multiple="true" optional="true" label="@LABEL@">
      <option value="1">Read is paired</option>
      <option value="2">Read is mapped in a proper pair</option>
      <option value="4">Read is unmapped</option>
      <option value="8">Mate is unmapped</option>
      <option value="16">Read is mapped to the reverse strand</option>
      <option value="32">Mate is mapped to the reverse strand</option>
      <option value="64">Read is the first in a pair</option>
      <option value="128">Read is the second in a pair</option>
      <option value="256">Alignment is not primary</option>
      <option value="512">Read fails quality checks</option>
      <option value="1024">Read is a duplicate</option>
      <option value="2048">Alignment is supplementary</option>
    </param>
  </xml>
  <xml name="rest">
    <param name="rest" argument="-U" type="boolean" truevalue="true" falsevalue="false" label="Write the excluded alignments to a second dataset"/>
  </xml>
  <xml name="name_text" tokens="name,argument,label">
    <param name="@NAME@" argument="@ARGUMENT@" type="text" optional="true" label="@LABEL@">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits">
          <add value=" ._:+=/-"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Letters, digits, spaces and . _ : + = / - may be used. Do not start with a dash or a space.">^([A-Za-z0-9._:+=/][A-Za-z0-9 ._:+=/-]{0,199})?$</validator>
    </param>
  </xml>
  <xml name="tag_list" tokens="name,argument,label">
    <param name="@NAME@" argument="@ARGUMENT@" type="text" optional="true" label="@LABEL@" help="Two letters each, separated by commas.">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits">
          <add value=","/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="Tags such as NM,MD.">^([A-Za-z][A-Za-z0-9](,[A-Za-z][A-Za-z0-9])*)?$</validator>
    </param>
  </xml>

  <!-- Links $alignments as $alignment_file, with a name that shows its format. samtools records its command line in its
       output, so inputs are linked and outputs are moved to keep this node's paths out of it. -->
  <token name="@LINK_ALIGNMENTS@"><![CDATA[
#if $alignments.is_of_type('sam')
  #set $alignment_file = 'alignments.sam'
#elif $alignments.is_of_type('cram')
  #set $alignment_file = 'alignments.cram'
#else
  #set $alignment_file = 'alignments.bam'
#end if
ln -s '$alignments' $alignment_file &&
  ]]></token>

  <!-- Links the alignments together with an index. SAM is first converted to BAM, and unsorted input is sorted. -->
  <token name="@PREPARE_INDEXED@"><![CDATA[
#if $alignments.is_of_type('sam', 'unsorted.bam', 'qname_sorted.bam')
  #set $alignment_file = 'alignments.bam'
  #set $given = 'given.sam' if $alignments.is_of_type('sam') else 'given.bam'
@SORT_MEMORY@
ln -s '$alignments' $given &&
samtools sort -@ \$addthreads -m \${sort_memory}M -T sort -O bam -o alignments.bam $given && { samtools index -@ \$addthreads alignments.bam 2>/dev/null || samtools index -c -@ \$addthreads alignments.bam; } &&
#elif $alignments.is_of_type('cram')
  #set $alignment_file = 'alignments.cram'
ln -s '$alignments' alignments.cram && samtools index -@ \$addthreads alignments.cram &&
#else
  #set $alignment_file = 'alignments.bam'
@INDEX_BAM@
#end if
  ]]></token>
</macros>
