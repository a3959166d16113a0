<tool id="CONVERTER_gz_to_uncompressed" name="Convert compressed file to uncompressed" version="1.0.0" profile="24.2" hidden="true">
  <description>of the same datatype</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <!-- Content that is already uncompressed is passed through, regardless of its datatype. -->
  <command detect_errors="exit_code"><![CDATA[
#set $name = str($input1.ext)
#if $name.endswith('_tabix.gz')
printf '{"output1": {"ext": "%s"}}' '${name[:-9] if $name[:-9] in ("bed", "gff", "interval") else "tabular"}' > galaxy.json &&
#elif $name.endswith('.gz')
printf '{"output1": {"ext": "%s"}}' '${name[:-3]}' > galaxy.json &&
#elif $name == 'vcf_bgzip'
printf '{"output1": {"ext": "vcf"}}' > galaxy.json &&
#elif $input1.is_of_type('txt')
printf '{"output1": {"ext": "%s"}}' '$name' > galaxy.json &&
#end if
if [ "\$(od -An -tx1 -N2 '$input1' | tr -d ' ')" = 1f8b ]; then gzip -dc < '$input1' > '$output1'; else
echo 'The file was not compressed; it is taken as it is.' && cat '$input1' > '$output1'; fi
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="data" label="Choose compressed file"/>
  </inputs>
  <outputs>
    <data name="output1" format="auto" label="${input1.name[:-3] if $input1.name.endswith('.gz') else $input1.name} uncompressed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="lambda.fa.gz" ftype="fasta.gz"/>
      <output name="output1" ftype="fasta" file="lambda.fa"/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="calls.vcf.gz" ftype="vcf_bgzip"/>
      <output name="output1" ftype="vcf" file="calls.vcf"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Decompresses a file that gzip or bgzip compressed. Its datatype is the compressed one's without `.gz`.
  ]]></help>
  <citations>
    <citation type="bibtex">@misc{gzip, title = {GNU Gzip}, author = {{Free Software Foundation}}, url = {https://www.gnu.org/software/gzip/}}</citation>
  </citations>
</tool>
