<tool id="CONVERTER_bz2_to_uncompressed" name="Convert bz2 file to uncompressed" version="1.0.1" profile="24.2" hidden="true">
  <description>of the same datatype</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <requirements>
    <requirement type="package" version="1.0.8">bzip2</requirement>
  </requirements>
  <version_command>bzip2 --help 2>&amp;1 | head -n 1</version_command>
  <!-- Content that is already uncompressed is passed through, regardless of its datatype. -->
  <command detect_errors="exit_code"><![CDATA[
#set $name = str($input1.ext)
#if $name.endswith('.bz2')
printf '{"output1": {"ext": "%s"}}' '${name[:-4]}' > galaxy.json &&
#end if
if [ "\$(od -An -tx1 -N3 '$input1' | tr -d ' ')" = 425a68 ]; then bzip2 -dc < '$input1' > '$output1'; else
echo 'The file was not compressed; it is taken as it is.' && cat '$input1' > '$output1'; fi
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="data" label="Choose compressed file"/>
  </inputs>
  <outputs>
    <data name="output1" format="auto" label="${input1.name[:-4] if $input1.name.endswith('.bz2') else $input1.name} uncompressed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="few_1.fastq.bz2" ftype="fastqsanger.bz2"/>
      <output name="output1" ftype="fastqsanger" file="few_1.fastq"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Decompresses a file that bzip2 compressed. Its datatype is the compressed one's without `.bz2`.
  ]]></help>
  <citations>
    <citation type="bibtex">@misc{bzip2, title = {bzip2}, author = {Julian Seward}, url = {https://sourceware.org/bzip2/}}</citation>
  </citations>
</tool>
