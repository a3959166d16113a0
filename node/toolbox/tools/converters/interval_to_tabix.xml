<tool id="CONVERTER_interval_to_tabix_0" name="Convert Interval to tabix" version="1.0.2" profile="24.2" hidden="true">
  <description>as the index of its bgzip conversion</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <requirements>
    <requirement type="package" version="1.16">htslib</requirement>
  </requirements>
  <version_command>tabix --version | head -n 1</version_command>
  <command detect_errors="exit_code"><![CDATA[
@SORT_RECORDS@ &&
$__table_program__ bgzip records records.gz &&
#set $presets = [$kind for $kind in ['bed', 'gff', 'vcf'] if $input1.is_of_type($kind)]
#if $presets
tabix -p $presets[0] records.gz &&
#else
tabix -s $columns[0] -b $columns[1] -e $columns[2] records.gz &&
#end if
tabix -l records.gz &&
mv records.gz.tbi '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="interval,gff,vcf" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output1" format="tabix" label="${input1.name} as tabix"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="unsorted.bed" ftype="bed"/>
      <output name="output1" ftype="tabix">
        <assert_contents>
          <has_size min="50"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_line line="lambda"/>
      </assert_stdout>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes the tabix index of the file that "Convert Interval to BGZIP" creates from the same dataset.
  ]]></help>
  <citations>
    <citation type="doi">10.1093/bioinformatics/btq671</citation>
  </citations>
</tool>
