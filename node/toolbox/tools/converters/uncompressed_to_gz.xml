<tool id="CONVERTER_uncompressed_to_gz" name="Convert uncompressed file to compressed" version="1.16+galaxy0" profile="24.2" hidden="true">
  <description>with gzip</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
#set $name = str($input1.ext)
#if $name.endswith('.bz2')
#set $name = $name[:-4]
bzip2 -dc < '$input1' > plain &&
#elif $name.endswith('.gz') or $name == 'vcf_bgzip'
#set $name = 'vcf' if $name == 'vcf_bgzip' else $name[:-3]
gzip -dcf < '$input1' > plain &&
#else
ln -s '$input1' plain &&
#end if
#set $name = 'vcf_bgzip' if $name == 'vcf' else $name + '.gz'
printf '{"output1": {"ext": "%s"}}' '$name' > galaxy.json &&
$__table_program__ bgzip plain '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="data" label="Choose uncompressed file"/>
  </inputs>
  <outputs>
    <data name="output1" format="auto" label="${input1.name} compressed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="few_1.fastq" ftype="fastqsanger"/>
      <output name="output1" ftype="fastqsanger.gz" file="few_1.fastq" decompress="true"/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="few_1.fastq.bz2" ftype="fastqsanger.bz2"/>
      <output name="output1" ftype="fastqsanger.gz" file="few_1.fastq" decompress="true"/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="calls.vcf" ftype="vcf"/>
      <output name="output1" ftype="vcf_bgzip" file="calls.vcf" decompress="true"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Compresses a file in gzip blocks (BGZF), so that it can be indexed. Its datatype is the uncompressed one's with `.gz`,
or `vcf_bgzip` for `vcf`. A compressed file is decompressed first.
  ]]></help>
  <citations>
    <citation type="bibtex">@misc{gzip, title = {GNU Gzip}, author = {{Free Software Foundation}}, url = {https://www.gnu.org/software/gzip/}}</citation>
  </citations>
</tool>
