<tool id="__SAMPLE_SHEET_TO_TABULAR__" name="Sample sheet to tabular" version="1.0.0" profile="21.05">
  <description>with one line for each element</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3359</edam_operation>
  </edam_operations>
  <command><![CDATA[
#if $input.unsanitized_sample_sheet is None
  echo 'The collection has no columns. Choose a sample sheet.' >&2 && exit 1
#else
  cat '$table' > '$output'
#end if
  ]]></command>
  <configfiles>
    <configfile name="table"><![CDATA[#for $values in $input.unsanitized_sample_sheet or []
#set $cells = []
#for $value in $values
#if $value is None
#set $value = $none_replace
#elif isinstance($value, bool)
#set $value = $bool_true_replace if $value else $bool_false_replace
#elif $value == ''
#set $value = $empty_replace
#end if
#silent $cells.append(' '.join(str($value).replace('\t', ' ').splitlines()))
#end for
${'\t'.join($cells)}
#end for
]]></configfile>
  </configfiles>
  <inputs>
    <param name="input" type="data_collection" collection_type="sample_sheet,sample_sheet:paired,sample_sheet:paired_or_unpaired" label="Sample sheet"/>
    <param name="none_replace" type="text" value="" label="Text for a missing value"/>
    <param name="empty_replace" type="text" value="" label="Text for an empty value"/>
    <param name="bool_true_replace" type="text" value="TRUE" label="Text for true"/>
    <param name="bool_false_replace" type="text" value="FALSE" label="Text for false"/>
  </inputs>
  <outputs>
    <data name="output" format="tabular" label="${on_string} (as tabular)"/>
  </outputs>
  <tests>
    <test expect_failure="true">
      <param name="input">
        <collection type="list"/>
      </param>
      <assert_stderr>
        <has_text text="Choose a sample sheet"/>
      </assert_stderr>
    </test>
  </tests>
  <help><![CDATA[
Writes the rows of a sample sheet as a table without a header. The first column has the element identifiers. A tab or line break within a value becomes a space.
  ]]></help>
  <expand macro="cite_coreutils"/>
</tool>
