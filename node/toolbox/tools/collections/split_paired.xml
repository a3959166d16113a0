<tool id="__SPLIT_PAIRED_AND_UNPAIRED__" name="Split paired and unpaired" version="1.0.0" profile="21.05" tool_type="node">
  <description>into two collections</description>
  <edam_operations>
    <edam_operation>operation_2409</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" collection_type="list:paired_or_unpaired,list:paired,list" label="Collection"/>
  </inputs>
  <outputs>
    <collection name="output_unpaired" type="list" label="${on_string} (unpaired)"/>
    <collection name="output_paired" type="list:paired" label="${on_string} (paired)"/>
  </outputs>
  <help><![CDATA[
Splits a mixed collection into one of paired datasets and one of unpaired datasets.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
