<tool id="__CONVERT_SAMPLE_SHEET__" name="Convert sample sheet" version="1.0.0" profile="21.05" tool_type="node">
  <description>to a list</description>
  <edam_operations>
    <edam_operation>operation_2409</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" collection_type="sample_sheet,sample_sheet:paired,sample_sheet:paired_or_unpaired" label="Sample sheet"/>
  </inputs>
  <outputs>
    <collection name="output" type_source="input" label="${on_string} (converted)"/>
  </outputs>
  <help><![CDATA[
Creates a list of the elements of a sample sheet, without its columns.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
